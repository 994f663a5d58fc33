"""Start times of heartbeat rounds, from which a leader dates the responses of followers."""

from collections import deque

SAMPLES_MAX = 64  # Spans more time than the longest election timeout with backoff.


class HeartbeatRounds:
    """Samples the start times of rounds, since reads start far more rounds than the timer does."""

    def __init__(self, interval_s: float) -> None:
        """`interval_s` is the minimum time between two samples."""
        self._interval_s = interval_s
        self._samples: deque[tuple[int, float]] = deque(maxlen=SAMPLES_MAX)

    def begin(self, sequence: int, now_s: float) -> None:
        """Record the start of a round."""
        if not self._samples or now_s - self._samples[-1][1] >= self._interval_s:
            self._samples.append((sequence, now_s))

    def contact_s(self, sequence: int, now_s: float) -> float:
        """Return the time to assume for the last contact with a follower that answers a round.

        A response may have been delayed, so it is dated to the start of the next sampled round. If
        there is no later round, it counts as current: a leader that was paused must not conclude
        that its followers were.
        """
        contact_s = now_s
        for begun, began_s in reversed(self._samples):
            if begun <= sequence:
                break
            contact_s = began_s
        return contact_s
