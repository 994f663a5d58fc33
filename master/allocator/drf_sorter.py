"""The DRF sorter: orders names by ascending weighted dominant share.

Ties go to the name that was served least recently. Otherwise a framework that declines or runs only
short tasks would be served again at once and starve the others.

Source: Ghodsi et al., Dominant Resource Fairness (NSDI 2011), section 4.1.
"""

from bisect import bisect_left, insort
from collections.abc import Iterator, Mapping

# Represents a share of 1. One unit is less than one task in the largest cluster.
SHARE_UNITS = 10**12


class DrfSorter:
    """Keeps names sorted as amounts are charged to them."""

    def __init__(self, total: Mapping[str, int]) -> None:
        self._total = total
        self._amounts: dict[str, dict[str, int]] = {}
        self._weights_milli: dict[str, int] = {}
        self._turns: dict[str, int] = {}  # Sequence number of each name's last offer.
        self._keys: dict[str, tuple[int, int, str]] = {}
        self._order: list[tuple[int, int, str]] = []
        self._paused: dict[str, None] = {}

    def add(self, name: str, amounts: Mapping[str, int], weight_milli: int, turn: int = 0) -> None:
        """Add a name with its current allocation."""
        assert name not in self._keys
        assert weight_milli > 0
        self._amounts[name] = dict(amounts)
        self._weights_milli[name] = weight_milli
        self._turns[name] = turn
        self._insert(name)

    def charge(self, name: str, amounts: Mapping[str, int], turn: int = 0) -> None:
        """Add amounts to a name and reposition it. A nonzero `turn` records that it was served."""
        account = self._amounts[name]
        self._turns[name] = turn or self._turns[name]
        for each, amount in amounts.items():
            account[each] = account.get(each, 0) + amount
        self._remove(name)
        self._insert(name)

    def set_paused(self, name: str, *, is_paused: bool) -> None:
        """Exclude a name from the order or include it again. Its allocation is still tracked."""
        if is_paused and name not in self._paused:
            self._remove(name)
            self._paused[name] = None
        elif not is_paused and name in self._paused:
            del self._paused[name]
            insort(self._order, self._keys[name])

    def share_of(self, name: str) -> int:
        """Return the weighted dominant share in `SHARE_UNITS`."""
        return self._keys[name][0]

    def __iter__(self) -> Iterator[str]:
        """Yield the names by ascending share, then least recently served, then alphabetically."""
        for _, _, name in self._order:
            yield name

    def _insert(self, name: str) -> None:
        share = 0
        total = self._total
        for each, amount in self._amounts[name].items():
            whole = total.get(each, 0)
            if whole > 0:
                share = max(share, amount * SHARE_UNITS // whole)
        key = (share * 1000 // self._weights_milli[name], self._turns[name], name)
        self._keys[name] = key
        if name not in self._paused:
            insort(self._order, key)

    def _remove(self, name: str) -> None:
        if name not in self._paused:
            del self._order[bisect_left(self._order, self._keys[name])]
