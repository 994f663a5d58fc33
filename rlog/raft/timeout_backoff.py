"""Patience: how much longer than the election timeout a leader may be silent."""

CALM_S = 30.0  # without another such change, before members are half as patient again


class Patience:
    """Grows with each leader that was replaced though it lived: it was only too slow.

    Where processors are short, every election costs more of them than waiting would have, and the
    next leader is late as well. A leader whose links end is not waited for, however patient we are,
    and one that hands its office over was not slow.
    """

    def __init__(self, most: int) -> None:
        """`most`: of election timeouts; 1 waits for one, always."""
        self._most = most
        self._factor = 1
        self._since_s = 0.0
        self._leader = ""

    def factor(self, now_s: float) -> int:
        """Return how many election timeouts are waited for instead of one."""
        if self._factor == 1:
            return 1
        return max(1, self._factor >> int((now_s - self._since_s) / CALM_S))

    def note_leader(
        self, name: str, alive: frozenset[str], now_s: float, *, is_handed_over: bool
    ) -> None:
        """Take in who leads, whose links are up, and whether the office was given away."""
        former, self._leader = self._leader, name
        if former in alive and former != name and not is_handed_over:
            self._factor = min(2 * self.factor(now_s), self._most)
            self._since_s = now_s
