"""Preemption: a role below its fair share takes resources from roles that are above theirs."""

from collections.abc import Iterator
from dataclasses import dataclass

from master.allocator.demand import Want
from master.allocator.drf_sorter import SHARE_UNITS
from master.allocator.entitlement import WHOLE, entitle
from master.allocator.quota_tracker import Rations
from master.allocator.role_tree import lineage
from master.core.allocation.demand_state import ReclaimBegun, ReclaimEnded, is_resting
from master.core.allocation.eligibility import Taker, obstacle_of, refused_of
from master.core.allocation.policies import policy_of
from master.core.decision_builder import Draft, put
from master.core.records import Agent, Reclaim, Task
from master.core.roles.revocable_pool import excess_of, takes_only_lent
from master.core.settings import Settings
from master.core.state import (
    State,
    charge,
    charged_by_role,
    credit,
    free_of,
    held_by_role,
    shared_capacity,
)
from master.core.tasks.lifecycle import want_dead
from master.core.timers import AlarmKind
from protocol.messages.framework import Recall
from protocol.messages.values import TaskReason
from protocol.model.ids import FrameworkId

AGENTS_MAX = 100  # Agents examined per request. Each round examines a different subset.
WANTS_MAX = 2  # Requests tried per round, starting with the roles furthest below their share.
RECLAIMS_MAX = 100  # Concurrent preemptions in the whole cluster.

assert WHOLE == SHARE_UNITS


@dataclass(frozen=True, slots=True)
class Wish:
    """A request in a role that may preempt, with the number of its tasks that are not offered."""

    taker: Taker
    want: Want
    left: int

    @property
    def role(self) -> str:
        return self.taker[1]


@dataclass(frozen=True, slots=True)
class Victims:
    """Preemptible tasks on one agent that together make room for one requested task."""

    agent: Agent
    tasks: tuple[Task, ...]

    @property
    def cost(self) -> tuple[int, int]:
        """The cost to minimize: the highest victim priority, then the number of victims."""
        return max(task.description.priority for task in self.tasks), len(self.tasks)


def ring_reclaim_due(draft: Draft, state: State, key: tuple[str, ...]) -> None:
    """Run a preemption round: kill victims whose notice expired, and make room for one more task.

    A preemption is cancelled if its role no longer has an unmet request.
    """
    waiting = list(waiting_in(state))
    needed = {each.role: None for each in waiting}
    ended = 0
    for task_key, reclaim in state.soft.reclaims.items():
        task = state.tasks.get(task_key)
        if task is None or task.is_ended or _is_spared(state, task, reclaim, needed):
            draft.soft.append(ReclaimEnded(task_key))
            ended += 1
        elif reclaim.until_ns <= draft.now_ns and task.kill is None:
            reason = TaskReason.REVOKED if task.is_revocable else TaskReason.PREEMPTED
            want_dead(draft, state, task, reason, 0)
    if len(state.soft.reclaims) - ended < RECLAIMS_MAX:
        _reclaim(draft, state, waiting)
    if len(state.soft.reclaims) > ended or _may_wait(state):
        draft.alarm(AlarmKind.RECLAIM_DUE, (), draft.settings.reclaim_look_ns)


def _is_spared(state: State, task: Task, reclaim: Reclaim, needed: dict[str, None]) -> bool:
    """Return whether the task's resources are no longer needed."""
    if task.kill is not None:
        return False
    if task.is_revocable:
        return not excess_of(state, state.agents[task.agent_id], is_all=True)
    return reclaim.role not in needed


def _reclaim(draft: Draft, state: State, waiting: list[Wish]) -> None:
    """Preempt for one task per round, so that the shares are recomputed in between."""
    found = find_next(state, draft.settings, waiting, draft.now_ns)
    if found is None:
        return
    role, victims = found
    grace_ns = draft.settings.reclaim_grace_ns
    by_owner: dict[tuple[FrameworkId, str], list[str]] = {}
    for task in victims.tasks:
        reclaim = Reclaim(role, draft.now_ns + grace_ns, victims.tasks[0].launch)
        draft.soft.append(ReclaimBegun(task.key, reclaim))
        put(by_owner, (task.framework_id, task.role), task.task_id)
    for (owner, of_role), task_ids in by_owner.items():
        recall = Recall(victims.agent.id, of_role, tuple(task_ids), grace_ns)
        put(draft.recalls, owner, recall)


def find_next(
    state: State, settings: Settings, waiting: list[Wish], now_ns: int
) -> tuple[str, Victims] | None:
    """Return the first role that is entitled to another task, and the victims that make room."""
    if not waiting:
        return None
    books = Books(state, [each.role for each in waiting], settings.fairness_excludes)
    tried = 0
    wanted: dict[str, int] = {}
    for wish in waiting:
        wanted[wish.role] = wanted.get(wish.role, 0) + wish.left
    for wish in sorted(waiting, key=lambda each: books.surplus(each.role)):
        role = wish.role
        if tried == WANTS_MAX:
            break
        if books.coming.get(role, 0) >= wanted[role] or not books.may_gain(role, wish.want):
            continue
        tried += 1
        victims = find_victims(state, settings, books, wish, now_ns)
        if victims is not None:
            return role, victims
    return None


class Books:
    """Tracks shares, entitlements and guarantees while victims are selected.

    Offers count towards a role's share when it is to gain resources, but not when it is to lose
    tasks. It might decline the offers and be left below its entitlement.
    """

    def __init__(self, state: State, wanting: list[str], excludes: frozenset[str]) -> None:
        self._total = shared_capacity(state, excludes)
        self._held = held_by_role(state)
        self._used = held_by_role(state, is_offered=False)
        self._parts = entitle([*self._held, *wanting], state.weights)
        self._quotas = state.quotas
        self._rations = Rations(state.quotas, charged_by_role(state), state.capacity)
        used = charged_by_role(state, is_offered=False)
        self._used_rations = Rations(state.quotas, used, state.capacity)
        self._sets: dict[int, None] = {}  # Victim sets that are already counted.
        self.coming: dict[str, int] = {}  # By role, the tasks for which room is being made.
        for key, reclaim in state.soft.reclaims.items():
            task = state.tasks.get(key)
            if task is not None and not (task.is_ended or task.is_revocable):
                self._hand_over(task, reclaim)

    def _hand_over(self, task: Task, reclaim: Reclaim) -> None:
        """Account for a preemption in progress as if the resources had already moved."""
        amounts, unreserved = task.resources.quantities, task.unreserved.quantities
        if reclaim.first not in self._sets:
            self._sets[reclaim.first] = None
            self.coming[reclaim.role] = self.coming.get(reclaim.role, 0) + 1
        charge(self._held.setdefault(reclaim.role, {}), amounts)
        self._rations.charge(reclaim.role, unreserved)
        for accounts in (self._held, self._used):
            credit(accounts[task.role], amounts)
        for rations in (self._rations, self._used_rations):
            rations.take_back(task.role, unreserved)

    def surplus(self, role: str) -> int:
        """Return the role's share minus its entitlement."""
        return self._share(self._held.get(role, {})) - self._parts[role]

    def may_gain(self, role: str, want: Want) -> bool:
        """Return whether one more task keeps the role within its entitlement and quota limits."""
        room = self._rations.room(role)
        if any(amount > room.get(name, amount) for name, amount in want.amounts.items()):
            return False
        held = self._held.get(role, {})
        names = {**held, **want.amounts}
        more = {name: held.get(name, 0) + want.amounts.get(name, 0) for name in names}
        return self._share(more) <= self._parts[role]

    def give_up(self, task: Task) -> bool:
        """Deduct a task, unless its role would fall below its entitlement or a guarantee."""
        amounts = task.resources.quantities
        used = self._used.get(task.role, {})
        less = {name: used[name] - amounts.get(name, 0) for name in used}
        if self._share(less) < self._parts[task.role]:
            return False
        for branch in lineage(task.role):
            quota = self._quotas.get(branch)
            branch_used = self._used_rations.held(branch)
            for name, promised in quota.guarantee.items() if quota else ():
                if name in amounts and branch_used.get(name, 0) - amounts[name] < promised:
                    return False
        self._used[task.role] = less
        self._used_rations.take_back(task.role, task.unreserved.quantities)
        return True

    def restore(self, tasks: list[Task]) -> None:
        """Undo `give_up`."""
        for task in tasks:
            amounts = task.resources.quantities
            used = self._used[task.role]
            self._used[task.role] = {name: used[name] + amounts.get(name, 0) for name in used}
            self._used_rations.charge(task.role, task.unreserved.quantities)

    def _share(self, amounts: dict[str, int]) -> int:
        shares = (
            amount * WHOLE // whole
            for name, amount in amounts.items()
            if (whole := self._total.get(name, 0)) > 0
        )
        return max(shares, default=0)


def find_victims(
    state: State, settings: Settings, books: Books, wish: Wish, now_ns: int
) -> Victims | None:
    """Return the cheapest victims that make room, preferring low priority and then recent launch.

    Each round examines a different subset of the agents.
    """
    agent_ids = list(state.soft.agent_links)
    best: Victims | None = None
    start = now_ns // settings.reclaim_look_ns * AGENTS_MAX % max(1, len(agent_ids))
    for agent_id in (*agent_ids[start:], *agent_ids[:start])[:AGENTS_MAX]:
        agent = state.agents[agent_id]
        if not agent.is_active or obstacle_of(state, settings, wish.taker, agent, wish.want):
            continue
        refused = refused_of(state, wish.taker, agent_id, now_ns)
        if refused is not None and wish.want.fits(refused.quantities):
            continue
        victims = _victims_on(state, books, agent, wish)
        if victims is not None and (best is None or victims.cost < best.cost):
            best = victims
    return best


def _victims_on(state: State, books: Books, agent: Agent, wish: Wish) -> Victims | None:
    want = wish.want
    free = free_of(state, agent)
    tasks = [state.tasks[key] for key in agent.tasks if key not in state.soft.reclaims]
    candidates = sorted(
        (
            task
            for task in tasks
            if task.description.is_preemptible
            and not (task.kill or task.is_revocable or task.role == wish.role)
        ),
        key=lambda task: (task.description.priority, -task.launch),
    )
    going: list[Task] = []
    for task in candidates:
        if want.fits(free.quantities):
            break
        if books.give_up(task):
            going.append(task)
            free = free + task.unreserved  # The task's reserved portion stays reserved.
    books.restore(going)
    if going and want.fits(free.quantities):
        return Victims(agent, tuple(going))
    return None


def _may_wait(state: State) -> bool:
    """Return whether a role that may preempt has requested tasks that are not launched yet.

    Offered and suppressed requests count, because a decline or a revive makes them unmet again.
    """
    return any(
        any(demand.counts) and policy_of(state, role).reclaims
        for by_role in state.soft.demands.values()
        for role, demand in by_role.items()
    )


def waiting_in(state: State) -> Iterator[Wish]:
    """Yield the unmet requests of the roles that may preempt."""
    for framework_id, by_role in state.soft.demands.items():
        for role, demand in by_role.items():
            is_silent = role in state.frameworks[framework_id].suppressed
            if is_silent or is_resting(state, framework_id, role):
                continue
            if policy_of(state, role).reclaims and not takes_only_lent(state, framework_id):
                for want, left in zip(demand.wants, demand.left, strict=True):
                    if left:
                        yield Wish((framework_id, role), want, left)
