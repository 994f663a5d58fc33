"""The placement of a gang: a set of tasks, on any number of agents, that must start together."""

from collections.abc import Callable, Mapping, Sequence
from typing import Protocol, TypeVar

GANG_AGENTS_MAX = 500  # A gang's offers must fit in one message.

Amounts = Mapping[str, int]
GangPlan = dict[str, tuple[int, ...]]  # By agent, the number of tasks of each item of the request.


class GangItem(Protocol):
    """A number of tasks of one size."""

    @property
    def amounts(self) -> Amounts: ...

    @property
    def count(self) -> int: ...


Item = TypeVar("Item", bound=GangItem)


def place_gang(
    items: Sequence[Item],
    per_agent: int,
    free: Mapping[str, Amounts],
    is_eligible: Callable[[Item, str], bool],
) -> GangPlan | None:
    """Place all tasks in the `free` amounts of the agents, or return None.

    `per_agent` limits the tasks on one agent, unless it is 0. The item that fits on the fewest
    agents is placed first, and it fills the agents with the most room first. This is exact for
    tasks of one size. For several sizes it can miss a tight packing.
    """
    left = {agent: dict(amounts) for agent, amounts in free.items()}
    placed: dict[str, list[int]] = {}

    def room(item: Item, agent: str) -> int:
        count = min(left[agent].get(name, 0) // amount for name, amount in item.amounts.items())
        return min(count, per_agent - sum(placed.get(agent, ()))) if per_agent else count

    def difficulty(index: int) -> tuple[int, int]:
        return len(usable[index]), -items[index].amounts.get("cpus", 0)

    usable = [[each for each in free if room(it, each) and is_eligible(it, each)] for it in items]
    for index in sorted(range(len(items)), key=difficulty):
        item, missing = items[index], items[index].count
        rooms = {agent: min(missing, room(item, agent)) for agent in usable[index]}
        for agent in sorted(rooms, key=rooms.__getitem__, reverse=True):
            if not (count := min(missing, rooms[agent])):
                break
            placed.setdefault(agent, [0] * len(items))[index] = count
            for name, amount in item.amounts.items():
                left[agent][name] -= count * amount
            missing -= count
        if missing or len(placed) > GANG_AGENTS_MAX:
            return None
    return {agent: tuple(counts) for agent, counts in placed.items()}


def amounts_for(items: Sequence[GangItem], counts: Sequence[int]) -> dict[str, int]:
    """Return the total size of `counts` tasks of each item."""
    total: dict[str, int] = {}
    for item, count in zip(items, counts, strict=True):
        for name, amount in item.amounts.items() if count else ():
            total[name] = total.get(name, 0) + count * amount
    return total
