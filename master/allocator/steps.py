"""Decides how many requested tasks one grant may cover.

DRF grants one task at a time, which would take too long and would split every agent among many
frameworks. A larger step gives the same shares as long as it stays within the framework's fair part
of the resources that are still to be granted, because the later grants even it out.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Generic, TypeVar

from master.allocator.demand import Want
from master.allocator.entitlement import WHOLE

STEPS = 4  # The largest step is this fraction of an agent.
NEEDED_BY_ALL = ("cpus", "mem")  # Granting ends when either of these is used up.

S = TypeVar("S")


class Lookahead(Generic[S]):
    """Counts the tasks that fit in the supplies which a pass has not reached yet."""

    def __init__(self, supplies: Sequence[S]) -> None:
        self.position = -1  # The index of the supply that is being divided.
        self._supplies = supplies
        self._sums: dict[object, list[int]] = {}  # Item N is the count for the last N supplies.

    def has_room(self, key: object, count_in: Callable[[S], int], tasks: int) -> bool:
        """Return whether the later supplies fit `tasks` tasks. Counts are cached under `key`."""
        later = len(self._supplies) - self.position - 1
        sums = self._sums.setdefault(key, [0])
        while len(sums) <= later and sums[-1] < tasks:
            sums.append(sums[-1] + count_in(self._supplies[-len(sums)]))
        return sums[min(later, len(sums) - 1)] >= tasks


def largest_step(want: Want, supply: Mapping[str, int]) -> int:
    """Return the number of tasks in the largest step of a supply that is still undivided."""
    return max(1, want.fits(supply) // STEPS)


def fair_step(want: Want, fraction: int, left: Mapping[str, int], total: Mapping[str, int]) -> int:
    """Return a number of tasks that DRF is certain to grant if only `left` remains.

    `fraction` is the framework's part of `WHOLE`, and `total` is the denominator of shares. The
    lowest share rises by at least that fraction of the scarcest resource's remaining share.
    """
    names = [name for name in (*NEEDED_BY_ALL, *want.amounts) if total.get(name)]
    rise = fraction * min((left.get(name, 0) * WHOLE // total[name] for name in names), default=0)
    step = {
        name: total[name] * rise // WHOLE**2
        if total.get(name)
        else left.get(name, 0) * fraction // WHOLE
        for name in want.amounts
    }
    return max(1, want.fits(step))
