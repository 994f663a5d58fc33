"""The framework capabilities on which the masters act."""

# The framework declines offers as a matter of course and expects them back, as Mesos frameworks do.
# Its backoff is at most Mesos' allocation interval, and a revive always clears its decline filters.
POLLS_OFFERS = "POLLS_OFFERS"
