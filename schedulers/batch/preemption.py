"""Choose the tasks to preempt so that users' shares become equal. The planning is pure.

A task's rank is its owner's weighted dominant share, counting only that task and the owner's more
valuable ones. A task may be preempted for a job if its rank is higher than the share that the job's
owner will then have. Each preemption therefore brings two shares closer, and none is reversed.
"""

import heapq
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from protocol.resources import Resources, sum_resources
from schedulers.batch.accounts import dominant_share
from schedulers.sdk.placement import Host, Need

MARGIN = 1.02  # A smaller gain in fairness is not worth the work that a preemption discards.


@dataclass(frozen=True, slots=True)
class Task:
    """A running element."""

    name: str
    owner: str
    agent_id: str
    resources: Resources


@dataclass(slots=True)
class User:
    """A user's running tasks, with the most valuable one first."""

    weight: float
    tasks: list[Task] = field(default_factory=list)
    usage: Counter[str] = field(default_factory=Counter)


@dataclass(frozen=True, slots=True)
class Eviction:
    """The tasks whose end makes room for one job on an agent."""

    agent_id: str
    victims: tuple[Task, ...]


class Planner:
    """Plans the preemptions of one round in one role."""

    def __init__(
        self, users: dict[str, User], hosts: Mapping[str, Host], totals: Mapping[str, int]
    ) -> None:
        self._users, self._hosts, self._totals = users, hosts, totals
        self._free = {agent_id: host.free for agent_id, host in hosts.items()}
        self._has_room: dict[Need, bool] = {}

    def share(self, owner: str) -> float:
        """Return a user's weighted share after the evictions that have been applied."""
        user = self._users[owner]
        return dominant_share(user.usage, self._totals) / user.weight

    def has_room(self, need: Need) -> bool:
        """Return whether the job fitted on an agent at the start of the round."""
        if need not in self._has_room:
            self._has_room[need] = any(
                host.free.contains(need.resources) and need.admits(host)
                for host in self._hosts.values()
            )
        return self._has_room[need]

    def find(self, owner: str, need: Need) -> Eviction | None:
        """Return the eviction whose lowest rank is highest, or None if no eviction is fair."""
        user = self._users[owner]
        after = dominant_share(user.usage + Counter(need.resources.scalars), self._totals)
        threshold = MARGIN * after / user.weight
        others = (each for each in self._users.values() if each is not user)
        ranked = heapq.merge(*(self._ranked(each, threshold) for each in others), key=_by_rank)
        candidates: dict[str, list[Task]] = {}
        for _, task in ranked:
            host = self._hosts.get(task.agent_id)
            if host is None or not need.admits(host):
                continue
            victims = candidates.setdefault(task.agent_id, [])
            victims.append(task)
            if self._makes_room(victims, task.agent_id, need):
                for spared in victims[-2::-1]:
                    rest = [each for each in victims if each is not spared]
                    if self._makes_room(rest, task.agent_id, need):
                        victims = rest
                return Eviction(task.agent_id, tuple(victims))
        return None

    def apply(self, owner: str, need: Need, eviction: Eviction) -> None:
        """Plan the rest of the round as if the job had replaced the victims."""
        for task in eviction.victims:
            self._users[task.owner].tasks.remove(task)
            self._users[task.owner].usage.subtract(task.resources.scalars)
        self._users[owner].usage.update(need.resources.scalars)
        freed = sum_resources(each.resources for each in eviction.victims)
        self._free[eviction.agent_id] = self._free[eviction.agent_id] + freed - need.resources

    def take_spare(self, owner: str, need: Need, agent_id: str) -> bool:
        """Place another job in the room that an eviction has left over, if it fits there."""
        if self.has_room(need) or not self._free[agent_id].contains(need.resources):
            return False
        self.apply(owner, need, Eviction(agent_id, ()))
        return True

    def _makes_room(self, victims: list[Task], agent_id: str, need: Need) -> bool:
        freed = sum_resources(each.resources for each in victims)
        # If a job waits although an agent has room, the role is at its quota or its fair share.
        # Only resources that the role gives up are then of use.
        usable = freed if self.has_room(need) else freed + self._free[agent_id]
        return usable.contains(need.resources)

    def _ranked(self, user: User, threshold: float) -> Iterator[tuple[float, Task]]:
        usage = user.usage.copy()
        for task in reversed(user.tasks):
            if (rank := dominant_share(usage, self._totals) / user.weight) <= threshold:
                return
            yield rank, task
            usage.subtract(task.resources.scalars)


def _by_rank(ranked: tuple[float, Task]) -> float:
    return -ranked[0]
