"""Tell the refusals of a launch that a retry can overcome from those that would recur."""

TRANSIENT_REASONS = frozenset(
    {
        "UNKNOWN_OFFER",
        "OFFER_TAKEN",
        "LOST_OFFER",
        "OVERLOADED",
        "AGENT_NOT_LINKED",
        "UNKNOWN_AGENT",
        "INTERNAL",
    }
)


def is_transient(reason: str) -> bool:
    """Return whether an accept that was refused for this reason may succeed with a new offer.

    `reason` is the argument of `Scheduler.refused`.
    """
    return reason in TRANSIENT_REASONS
