"""Preemption: a role below its fair share takes resources from roles that are above theirs."""

from collections.abc import Iterator
from dataclasses import dataclass

from master.allocator.demand import Want
from master.allocator.drf_sorter import SHARE_UNITS
from master.allocator.entitlement import WHOLE, entitle
from master.allocator.quota_tracker import QuotaTracker
from master.allocator.role_tree import lineage
from master.core.allocation.demand_state import PreemptionBegun, PreemptionEnded, is_paused
from master.core.allocation.eligibility import FrameworkRole, declined_of, obstacle_of
from master.core.allocation.policies import policy_of
from master.core.decision_builder import DecisionBuilder, put
from master.core.records import Agent, Preemption, Task
from master.core.roles.revocable_pool import excess_of, takes_only_revocable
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
from master.core.tasks.lifecycle import request_kill
from master.core.timers import TimerKind
from protocol.messages.framework import Recall
from protocol.messages.values import TaskReason
from protocol.model.ids import FrameworkId

AGENTS_MAX = 100  # Agents examined per request. Each round examines a different subset.
WANTS_MAX = 2  # Requests tried per round, starting with the roles furthest below their share.
PREEMPTIONS_MAX = 100  # Concurrent preemptions in the whole cluster.

assert WHOLE == SHARE_UNITS


@dataclass(frozen=True, slots=True)
class UnmetRequest:
    """A request in a role that may preempt, with the number of its tasks that are not offered."""

    claim: FrameworkRole
    want: Want
    left: int

    @property
    def role(self) -> str:
        return self.claim[1]


@dataclass(frozen=True, slots=True)
class Victims:
    """Preemptible tasks on one agent that together make room for one requested task."""

    agent: Agent
    tasks: tuple[Task, ...]

    @property
    def cost(self) -> tuple[int, int]:
        """The cost to minimize: the highest victim priority, then the number of victims."""
        return max(task.description.priority for task in self.tasks), len(self.tasks)


def on_preemption_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Run a preemption round: kill victims whose notice expired, and make room for one more task.

    A preemption is cancelled if its role no longer has an unmet request.
    """
    waiting = list(unmet_requests(state))
    needed = {each.role: None for each in waiting}
    ended = 0
    for task_key, preemption in state.soft.reclaims.items():
        task = state.tasks.get(task_key)
        if task is None or task.is_ended or _is_spared(state, task, preemption, needed):
            builder.soft.append(PreemptionEnded(task_key))
            ended += 1
        elif preemption.until_ns <= builder.now_ns and task.kill is None:
            reason = TaskReason.REVOKED if task.is_revocable else TaskReason.PREEMPTED
            request_kill(builder, state, task, reason, 0)
    if len(state.soft.reclaims) - ended < PREEMPTIONS_MAX:
        _preempt(builder, state, waiting)
    if len(state.soft.reclaims) > ended or _may_wait(state):
        builder.set_timer(TimerKind.PREEMPTION, (), builder.settings.preemption_interval_ns)


def _is_spared(state: State, task: Task, preemption: Preemption, needed: dict[str, None]) -> bool:
    """Return whether the task's resources are no longer needed."""
    if task.kill is not None:
        return False
    if task.is_revocable:
        return not excess_of(state, state.agents[task.agent_id], is_all=True)
    return preemption.role not in needed


def _preempt(builder: DecisionBuilder, state: State, waiting: list[UnmetRequest]) -> None:
    """Preempt for one task per round, so that the shares are recomputed in between."""
    found = find_next(state, builder.settings, waiting, builder.now_ns)
    if found is None:
        return
    role, victims = found
    grace_ns = builder.settings.reclaim_grace_ns
    by_owner: dict[tuple[FrameworkId, str], list[str]] = {}
    for task in victims.tasks:
        preemption = Preemption(role, builder.now_ns + grace_ns, victims.tasks[0].launch)
        builder.soft.append(PreemptionBegun(task.key, preemption))
        put(by_owner, (task.framework_id, task.role), task.task_id)
    for (owner, of_role), task_ids in by_owner.items():
        recall = Recall(victims.agent.id, of_role, tuple(task_ids), grace_ns)
        put(builder.preemption_notices, owner, recall)


def find_next(
    state: State, settings: Settings, waiting: list[UnmetRequest], now_ns: int
) -> tuple[str, Victims] | None:
    """Return the first role that is entitled to another task, and the victims that make room."""
    if not waiting:
        return None
    tracker = ShareTracker(state, [each.role for each in waiting], settings.fairness_excludes)
    tried = 0
    wanted: dict[str, int] = {}
    for request in waiting:
        wanted[request.role] = wanted.get(request.role, 0) + request.left
    for request in sorted(waiting, key=lambda each: tracker.surplus(each.role)):
        role = request.role
        if tried == WANTS_MAX:
            break
        if tracker.incoming.get(role, 0) >= wanted[role] or not tracker.may_gain(
            role, request.want
        ):
            continue
        tried += 1
        victims = find_victims(state, settings, tracker, request, now_ns)
        if victims is not None:
            return role, victims
    return None


class ShareTracker:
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
        self._quota_tracker = QuotaTracker(state.quotas, charged_by_role(state), state.capacity)
        used = charged_by_role(state, is_offered=False)
        self._used_tracker = QuotaTracker(state.quotas, used, state.capacity)
        self._sets: dict[int, None] = {}  # Victim sets that are already counted.
        self.incoming: dict[str, int] = {}  # By role, the tasks for which room is being made.
        for key, preemption in state.soft.reclaims.items():
            task = state.tasks.get(key)
            if task is not None and not (task.is_ended or task.is_revocable):
                self._transfer(task, preemption)

    def _transfer(self, task: Task, preemption: Preemption) -> None:
        """Account for a preemption in progress as if the resources had already moved."""
        amounts, unreserved = task.resources.quantities, task.unreserved.quantities
        if preemption.first not in self._sets:
            self._sets[preemption.first] = None
            self.incoming[preemption.role] = self.incoming.get(preemption.role, 0) + 1
        charge(self._held.setdefault(preemption.role, {}), amounts)
        self._quota_tracker.charge(preemption.role, unreserved)
        for accounts in (self._held, self._used):
            credit(accounts[task.role], amounts)
        for quota_tracker in (self._quota_tracker, self._used_tracker):
            quota_tracker.credit(task.role, unreserved)

    def surplus(self, role: str) -> int:
        """Return the role's share minus its entitlement."""
        return self._share(self._held.get(role, {})) - self._parts[role]

    def may_gain(self, role: str, want: Want) -> bool:
        """Return whether one more task keeps the role within its entitlement and quota limits."""
        room = self._quota_tracker.room(role)
        if any(amount > room.get(name, amount) for name, amount in want.amounts.items()):
            return False
        held = self._held.get(role, {})
        names = {**held, **want.amounts}
        more = {name: held.get(name, 0) + want.amounts.get(name, 0) for name in names}
        return self._share(more) <= self._parts[role]

    def try_deduct(self, task: Task) -> bool:
        """Deduct a task, unless its role would fall below its entitlement or a guarantee."""
        amounts = task.resources.quantities
        used = self._used.get(task.role, {})
        less = {name: used[name] - amounts.get(name, 0) for name in used}
        if self._share(less) < self._parts[task.role]:
            return False
        for branch in lineage(task.role):
            quota = self._quotas.get(branch)
            branch_used = self._used_tracker.held(branch)
            for name, guarantee in quota.guarantee.items() if quota else ():
                if name in amounts and branch_used.get(name, 0) - amounts[name] < guarantee:
                    return False
        self._used[task.role] = less
        self._used_tracker.credit(task.role, task.unreserved.quantities)
        return True

    def restore(self, tasks: list[Task]) -> None:
        """Undo `try_deduct`."""
        for task in tasks:
            amounts = task.resources.quantities
            used = self._used[task.role]
            self._used[task.role] = {name: used[name] + amounts.get(name, 0) for name in used}
            self._used_tracker.charge(task.role, task.unreserved.quantities)

    def _share(self, amounts: dict[str, int]) -> int:
        shares = (
            amount * WHOLE // whole
            for name, amount in amounts.items()
            if (whole := self._total.get(name, 0)) > 0
        )
        return max(shares, default=0)


def find_victims(
    state: State, settings: Settings, tracker: ShareTracker, request: UnmetRequest, now_ns: int
) -> Victims | None:
    """Return the cheapest victims that make room, preferring low priority and then recent launch.

    Each round examines a different subset of the agents.
    """
    agent_ids = list(state.soft.agent_links)
    best: Victims | None = None
    start = now_ns // settings.preemption_interval_ns * AGENTS_MAX % max(1, len(agent_ids))
    for agent_id in (*agent_ids[start:], *agent_ids[:start])[:AGENTS_MAX]:
        agent = state.agents[agent_id]
        if not agent.is_active or obstacle_of(state, settings, request.claim, agent, request.want):
            continue
        refused = declined_of(state, request.claim, agent_id, now_ns)
        if refused is not None and request.want.fits(refused.quantities):
            continue
        victims = _victims_on(state, tracker, agent, request)
        if victims is not None and (best is None or victims.cost < best.cost):
            best = victims
    return best


def _victims_on(
    state: State, tracker: ShareTracker, agent: Agent, request: UnmetRequest
) -> Victims | None:
    want = request.want
    free = free_of(state, agent)
    tasks = [state.tasks[key] for key in agent.tasks if key not in state.soft.reclaims]
    candidates = sorted(
        (
            task
            for task in tasks
            if task.description.is_preemptible
            and not (task.kill or task.is_revocable or task.role == request.role)
        ),
        key=lambda task: (task.description.priority, -task.launch),
    )
    selected: list[Task] = []
    for task in candidates:
        if want.fits(free.quantities):
            break
        if tracker.try_deduct(task):
            selected.append(task)
            free = free + task.unreserved  # The task's reserved portion stays reserved.
    tracker.restore(selected)
    if selected and want.fits(free.quantities):
        return Victims(agent, tuple(selected))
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


def unmet_requests(state: State) -> Iterator[UnmetRequest]:
    """Yield the unmet requests of the roles that may preempt. Gangs do not preempt."""
    for framework_id, by_role in state.soft.demands.items():
        for role, demand in by_role.items():
            is_suppressed = role in state.frameworks[framework_id].suppressed
            if is_suppressed or demand.gang or is_paused(state, framework_id, role):
                continue
            if policy_of(state, role).reclaims and not takes_only_revocable(state, framework_id):
                for want, left in zip(demand.wants, demand.left, strict=True):
                    if left:
                        yield UnmetRequest((framework_id, role), want, left)
