"""The random sorter: draws a new weighted random order each time.

With short tasks and many small frameworks, it is as fair as DRF, and a framework that keeps
declining does not delay the others.
"""

import hashlib
import math
from collections.abc import Iterator, Mapping


class RandomSorter:
    """Orders names randomly, with probabilities proportional to their weights.

    Source: Efraimidis and Spirakis, Weighted random sampling with a reservoir (2006).
    """

    def __init__(self, seed: str) -> None:
        """The same seed produces the same orders, which keeps the core deterministic."""
        self._seed = seed.encode()
        self._draws = 0
        self._weights_milli: dict[str, int] = {}
        self._paused: dict[str, None] = {}

    def add(self, name: str, amounts: Mapping[str, int], weight_milli: int, turn: int = 0) -> None:
        """Add a name. Its allocation is ignored."""
        assert weight_milli > 0
        self._weights_milli[name] = weight_milli

    def charge(self, name: str, amounts: Mapping[str, int], turn: int = 0) -> None:
        """Do nothing, because allocations do not affect the order."""

    def set_paused(self, name: str, *, is_paused: bool) -> None:
        """Exclude a name from the order or include it again."""
        if is_paused:
            self._paused[name] = None
        else:
            self._paused.pop(name, None)

    def __iter__(self) -> Iterator[str]:
        """Draw a new order."""
        self._draws += 1
        times = {
            name: -math.log(self._chance(name)) / weight
            for name, weight in self._weights_milli.items()
            if name not in self._paused
        }
        return iter(sorted(times, key=times.__getitem__))

    def _chance(self, name: str) -> float:
        """Return a pseudorandom number in (0, 1]."""
        text = b"%b %d %b" % (self._seed, self._draws, name.encode())
        number = int.from_bytes(hashlib.blake2b(text, digest_size=6).digest())
        return (number + 1) / (1 << 48)
