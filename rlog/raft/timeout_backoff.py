"""Lengthen the election timeout after a leader was replaced only because it was slow."""

DECAY_S = 30.0  # The factor halves after each such period without another slow leader.


class TimeoutBackoff:
    """A factor on the election timeout that doubles whenever a live leader is replaced.

    When CPU is scarce, an election costs more than waiting, and the next leader is slow as well.
    The backoff does not delay failover from a leader whose connections have closed, and a
    leadership transfer does not raise it.
    """

    def __init__(self, factor_max: int) -> None:
        """`factor_max` caps the factor. 1 disables the backoff."""
        self._factor_max = factor_max
        self._factor = 1
        self._since_s = 0.0
        self._leader = ""

    def factor(self, now_s: float) -> int:
        """Return the current multiple of the election timeout."""
        if self._factor == 1:
            return 1
        return max(1, self._factor >> int((now_s - self._since_s) / DECAY_S))

    def record_leader(
        self, name: str, alive: frozenset[str], now_s: float, *, is_transfer: bool
    ) -> None:
        """Record the current leader. `alive` holds this member and its connected peers."""
        former, self._leader = self._leader, name
        if former in alive and former != name and not is_transfer:
            self._factor = min(2 * self.factor(now_s), self._factor_max)
            self._since_s = now_s
