"""Delay scheduling: a task waits a bounded time for a preferred agent, then for a preferred rack.

Nothing here reads a clock or sends a call. Times are seconds on any clock of the caller.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

from protocol.constraints import AGENT, is_admitted
from protocol.messages.framework import Offer, Want
from protocol.messages.values import Constraint
from schedulers.matching import Demand, Matching, Placement, match_offers, want_all

# The masters' limits for one request.
WANTS_MAX = 64
VALUES_MAX = 64
EARLY_S = 0.002  # A timer can fire this much before its time, and the wait then counts as ended.


@dataclass(frozen=True, slots=True)
class Locality:
    """The places that a task prefers, and the time for which it waits for each level.

    - `agents`: the preferred agents, as values of `agent_attribute`. That is `agent` for agent IDs,
      or `hostname`.
    - `racks`: the preferred racks, as values of the agent attribute `rack_attribute`.
    - `agent_wait_s`, `rack_wait_s`: the waits, which add up. A level without values is skipped.

    Raises: ValueError for a wait that is negative or infinite, or for more than 64 agents or racks.
    """

    agents: tuple[str, ...] = ()
    racks: tuple[str, ...] = ()
    agent_wait_s: float = 3.0
    rack_wait_s: float = 3.0
    agent_attribute: str = AGENT
    rack_attribute: str = "rack"

    def __post_init__(self) -> None:
        for name in ("agent_wait_s", "rack_wait_s"):
            if not 0 <= getattr(self, name) < math.inf:
                raise ValueError(f"{name} is {getattr(self, name)}; it must be finite and >= 0")
        for name in ("agents", "racks"):
            values = getattr(self, name)
            if isinstance(values, str) or len(values) > VALUES_MAX:
                raise ValueError(f"{name} must be a tuple of at most {VALUES_MAX} names")

    def levels(self) -> list[tuple[Constraint, float]]:
        """Return each level's constraint, best first, and the total wait at which it ends."""
        levels, until_s = [], 0.0
        for attribute, values, wait_s in (
            (self.agent_attribute, self.agents, self.agent_wait_s),
            (self.rack_attribute, self.racks, self.rack_wait_s),
        ):
            if values:
                until_s += wait_s
                levels.append((Constraint(attribute, tuple(sorted(values))), until_s))
        return levels


@dataclass(frozen=True, slots=True)
class _Waiting:
    demand: Demand
    levels: tuple[tuple[Constraint, float], ...]  # Each with the time at which it ends.

    def choices(self, now_s: float) -> list[Demand]:
        """Return the demand restricted to each level that is allowed by now, best first."""
        choices = []
        for constraint, until_s in self.levels:
            constraints = (*self.demand.constraints, constraint)
            choices.append(replace(self.demand, constraints=constraints))
            if now_s + EARLY_S < until_s:
                return choices
        return [*choices, self.demand]


class LocalityQueue:
    """The tasks that wait for resources, each with its preferences.

    Pass `wants` to `Driver.request` after every change and at the time that `next_change` returns.
    Pass offers to `match`, and `remove` each task that is launched.
    """

    def __init__(self) -> None:
        self._waiting: dict[str, _Waiting] = {}  # By the name of the demand, oldest first.

    def __len__(self) -> int:
        return len(self._waiting)

    def add(self, demand: Demand, locality: Locality, now_s: float) -> None:
        """Start the wait of a task. It replaces a task whose demand has the same name."""
        levels = tuple((each, now_s + wait_s) for each, wait_s in locality.levels())
        self._waiting[demand.name] = _Waiting(demand, levels)

    def remove(self, name: str) -> None:
        """Remove the task whose demand has this name, if it is waiting."""
        self._waiting.pop(name, None)

    def wants(self, now_s: float) -> tuple[Want, ...]:
        """Return the request for the places that the tasks accept by now.

        A task whose wait has ended still asks for its preferred places, so that it gets one that is
        free. If there are too many wants, each task's widest level comes first, oldest task first.
        """
        choices = [each.choices(now_s) for each in self._waiting.values()]
        widest = want_all(each[-1] for each in choices)[:WANTS_MAX]
        better = want_all(demand for each in choices for demand in each[:-1])
        return (*better[: WANTS_MAX - len(widest)], *widest)

    def next_change(self, now_s: float) -> float | None:
        """Return the next time at which a wait ends, or None if no task waits for a level."""
        ends = (until_s for each in self._waiting.values() for _, until_s in each.levels)
        return min((until_s for until_s in ends if now_s + EARLY_S < until_s), default=None)

    def match(self, offers: Sequence[Offer], now_s: float) -> Matching:
        """Assign tasks to offers, each at the best level that has room and is allowed by now."""
        choices = {name: each.choices(now_s) for name, each in self._waiting.items()}
        rest = {offer.offer_id: offer for offer in offers}
        placements: dict[str, tuple[Placement, ...]] = {}
        while any(choices.values()):
            # Tasks without preferences come last, so that they leave preferred agents to others.
            preferring = [name for name, left in choices.items() if self._prefers(name, left)]
            names = preferring or [name for name, left in choices.items() if left]
            demands = [choices[name].pop(0) for name in names]
            demands.sort(key=lambda each: _count_admitted(each, offers))
            for offer_id, placed in match_offers([*rest.values()], demands).placements.items():
                for each in placed:
                    del choices[each.demand.name]
                    rest[offer_id] = _without(rest[offer_id], each)
                    original = replace(each, demand=self._waiting[each.demand.name].demand)
                    placements[offer_id] = (*placements.get(offer_id, ()), original)
        return Matching(placements, tuple(self._waiting[name].demand for name in choices))

    def _prefers(self, name: str, choices: Sequence[Demand]) -> bool:
        return bool(choices) and choices[0] is not self._waiting[name].demand


def _count_admitted(demand: Demand, offers: Sequence[Offer]) -> int:
    return sum(is_admitted(demand.constraints, each.agent_id, each) for each in offers)


def _without(offer: Offer, placement: Placement) -> Offer:
    """Return the offer without the resources and the exclusive volumes of a placement."""
    taken = placement.demand.volumes
    volumes = tuple(each for each in offer.volumes if each.is_shared or each.id not in taken)
    return replace(offer, resources=offer.resources - placement.resources, volumes=volumes)
