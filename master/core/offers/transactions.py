"""Optimistic transactions: frameworks schedule against a shared view of the free resources.

An open role is offered only its reservations. Its frameworks observe the cluster, plan placements
on that view, and learn of conflicts when the master decides their transactions.
"""

from dataclasses import dataclass, field
from itertools import islice

from master.allocator.demand import Want
from master.allocator.quota_tracker import QuotaTracker
from master.core.allocation.eligibility import Obstacle, obstacle_of
from master.core.allocation.policies import policy_of
from master.core.allocation.regions import is_out_of_region
from master.core.allocation.scarce import scarce_of
from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.effects import SendView
from master.core.events import TaskLaunched
from master.core.frameworks.call_dedup import CallMade, is_repeated
from master.core.offers.accept import Acceptance
from master.core.offers.observers import ObserverSet, PlacementsCounted, ViewSent
from master.core.records import Agent, Framework, Offer
from master.core.settings import Settings
from master.core.state import (
    State,
    charge,
    charged_by_role,
    find_framework,
    free_of,
    without_busy_ports,
)
from master.core.tasks.waits import record_waits
from master.core.timers import TimerKind
from master.core.validation import OPERATIONS_MAX
from protocol.messages.framework import (
    AgentState,
    ClusterView,
    Conflict,
    LaunchTask,
    Observe,
    Placement,
    Transact,
    Transacted,
)
from protocol.model.bounds import check_count
from protocol.model.ids import AgentId, FrameworkId, OfferId, task_key
from protocol.model.reasons import Reason
from protocol.resources import EMPTY, Resources
from protocol.support.decision import Decision, Refused

VIEW_AGENTS_MAX = 500  # Agents per message.
VIEWS_AGENTS_MAX = 1000  # Agents per tick, across all observers.


@dataclass(frozen=True, slots=True)
class ObserveCluster:
    """Subscribe a framework to the free resources of all agents and to their changes."""

    framework_id: FrameworkId
    observe: Observe


@dataclass(frozen=True, slots=True)
class TransactLaunches:
    """Launch the placements that still fit. The reply is `Transacted`."""

    framework_id: FrameworkId
    transact: Transact


def decide_observe(
    state: State, command: ObserveCluster, now_ns: int, settings: Settings
) -> Outcome:
    """Start sending a full cluster view, in batches.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, NOT_ITS_ROLE, NOT_OPEN.
    """
    framework = _find_observer(state, command.framework_id, command.observe.role)
    if isinstance(framework, Refused):
        return framework
    if framework.id not in state.soft.framework_links:
        return Decision()
    builder = DecisionBuilder(now_ns, settings)
    builder.soft.append(ObserverSet(framework.id, command.observe.role))
    builder.set_timer(TimerKind.VIEWS_DUE, (), 0)
    return builder.decision()


def decide_transact(
    state: State, command: TransactLaunches, now_ns: int, settings: Settings
) -> Outcome:
    """Launch each placement that fits. A placement is atomic; optionally, so is the transaction.

    A placement with a version conflicts if its agent has changed since that version. On a retry,
    placements that were already launched count as successful.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, NOT_ITS_ROLE, NOT_OPEN, TOO_MANY.
    """
    transact = command.transact
    framework = _find_observer(state, command.framework_id, transact.role)
    if isinstance(framework, Refused):
        return framework
    launches = sum(len(each.launches) for each in transact.placements)
    if refused := check_count("launches", launches, OPERATIONS_MAX):
        return refused
    tasks = (launch.task_id for each in transact.placements for launch in each.launches)
    is_retry = transact.is_again or is_repeated(state, framework.id, transact.call, tasks)
    builder = DecisionBuilder(now_ns, settings)
    commit = _Transaction(builder, state, framework, transact.role, is_retry)
    conflicts = []
    for number, placement in enumerate(transact.placements):
        if conflict := commit.place(placement):
            conflicts.append(Conflict(number, conflict.reason.name, conflict.text))
    made = len(transact.placements) - len(conflicts)
    if conflicts and (transact.is_all_or_nothing or not made):
        counted = PlacementsCounted(0, len(conflicts))
        reply = Transacted(transact.call, False, tuple(conflicts))
        return Decision(soft=(counted,), reply=reply)
    record_waits(state, builder.events, now_ns)
    builder.soft.append(PlacementsCounted(made, len(conflicts)))
    if commit.launched:
        builder.soft.append(CallMade(framework.id, transact.call, next(iter(commit.launched))))
    return builder.decision(Transacted(transact.call, True, tuple(conflicts)))


def on_view_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Send observers the current state of a batch of changed agents. The rest follow next tick."""
    room = VIEWS_AGENTS_MAX
    for (framework_id, role), observer in state.soft.observers.items():
        agent_ids = tuple(islice(observer.pending, min(room, VIEW_AGENTS_MAX)))
        if agent_ids:
            room -= len(agent_ids)
            claim = (framework_id, role)
            agents = tuple(state_of(state, each, builder.settings, claim) for each in agent_ids)
            view = ClusterView(role, agents, observer.is_first)
            builder.views.append(SendView(framework_id, view))
            builder.soft.append(ViewSent(framework_id, role, agent_ids))
        if len(observer.pending) > len(agent_ids):
            builder.set_timer(TimerKind.VIEWS_DUE, (), 0)
        if room <= 0:
            break


def state_of(
    state: State, agent_id: AgentId, settings: Settings, claim: tuple[FrameworkId, str]
) -> AgentState:
    """Return an agent's state as an observer sees it."""
    agent = state.agents.get(agent_id)
    is_there = agent_id in state.soft.agent_links
    if agent is None or not is_there or is_out_of_region(state, settings, claim, agent):
        return AgentState(agent_id)
    is_usable = agent.is_active and agent_id not in state.soft.stopping
    return AgentState(
        agent_id=agent_id,
        hostname=agent.hostname,
        address=agent.address,
        attributes=agent.attributes,
        free=without_busy_ports(state, agent, free_of(state, agent)) if is_usable else EMPTY,
        version=state.soft.versions.get(agent_id, 1),
    )


@dataclass(slots=True)
class _Transaction:
    """Processes one transaction, tracking its launches so far."""

    builder: DecisionBuilder
    state: State
    framework: Framework
    role: str
    is_retry: bool
    launched: dict[str, TaskLaunched] = field(default_factory=dict)
    left: dict[AgentId, Resources] = field(default_factory=dict)
    quota_tracker: QuotaTracker | None = None

    def place(self, placement: Placement) -> Refused | None:
        """Launch all tasks of a placement, or launch none and return the conflict."""
        agent_id = AgentId(placement.agent_id)
        if self.is_retry and self._is_made(placement):
            return None
        if agent_id not in self.state.soft.agent_links:
            text = f"agent {agent_id[:140]!r} is not connected to the leader"
            return Refused(Reason.AGENT_NOT_LINKED, text)
        if not self.state.agents[agent_id].is_active:
            text = f"agent {agent_id} is deactivated or draining"
            return Refused(Reason.AGENT_DRAINING, text)
        if agent_id in self.state.soft.stopping:
            return Refused(Reason.AGENT_DRAINING, f"the host of agent {agent_id} is shutting down")
        if refused := self._check_eligible(self.state.agents[agent_id], placement):
            return refused
        version = self.state.soft.versions.get(agent_id, 1)
        if placement.version and (placement.version != version or self.is_retry):
            now = "this is a retry" if self.is_retry else f"it is now at version {version}"
            text = (
                f"the placement expects agent {agent_id} at version {placement.version}, but {now}"
            )
            return Refused(Reason.AGENT_CHANGED, text)
        free = self.left.get(agent_id)
        if free is None:
            free = free_of(self.state, self.state.agents[agent_id])
        trial = DecisionBuilder(self.builder.now_ns, self.builder.settings)
        offer = Offer(OfferId(""), self.framework.id, agent_id, self.role, free, trial.now_ns)
        known = dict(self.launched)
        acceptance = Acceptance(trial, self.state, self.framework, (offer,), known)
        for each in placement.launches:
            if refused := acceptance.apply(LaunchTask(each)):
                return refused
        if refused := acceptance.finish() or self._check_quotas(placement):
            return refused
        self._merge(trial, agent_id)
        self.launched, self.left[agent_id] = known, acceptance.left.unreserved
        return None

    def _is_made(self, placement: Placement) -> bool:
        """Return whether the placement's tasks exist. They stay on record until acknowledged."""
        keys = [task_key(self.framework.id, each.task_id) for each in placement.launches]
        tasks = [self.state.tasks.get(key) for key in keys]
        return all(task is not None and task.agent_id == placement.agent_id for task in tasks)

    def _check_eligible(self, agent: Agent, placement: Placement) -> Refused | None:
        """Apply the region and scarce-resource restrictions that also apply to offers."""
        settings, claim = self.builder.settings, (self.framework.id, self.role)
        for each in placement.launches:
            want = Want(each.resources.quantities, 1)
            obstacle = obstacle_of(self.state, settings, claim, agent, want)
            if obstacle is Obstacle.OTHER_REGION:
                text = f"agent {agent.id} is in another region; the framework is not region-aware"
                return Refused(Reason.AGENT_KEPT, text)
            if obstacle is Obstacle.SCARCE:
                scarce = " or ".join(scarce_of(agent, settings.scarce_resources))
                text = f"agent {agent.id} accepts only tasks that request {scarce}"
                return Refused(Reason.AGENT_KEPT, text)
        return None

    def _check_quotas(self, placement: Placement) -> Refused | None:
        state = self.state
        if not state.quotas:
            return None
        if self.quota_tracker is None:
            self.quota_tracker = QuotaTracker(state.quotas, charged_by_role(state), state.capacity)
        wanted: dict[str, int] = {}
        for each in placement.launches:
            charge(wanted, each.resources.quantities)
        caps = self.quota_tracker.caps(self.role, wanted, is_owed=False)
        for name, amount in wanted.items():
            if amount > caps.get(name, amount):
                text = f"quotas leave {self.role} less {name} than the placement needs"
                return Refused(Reason.QUOTA_EXCEEDED, text)
        self.quota_tracker.charge(self.role, wanted)
        return None

    def _merge(self, trial: DecisionBuilder, agent_id: AgentId) -> None:
        self.builder.events += trial.events
        self.builder.soft += trial.soft
        self.builder.launches.setdefault(agent_id, []).extend(trial.launches.get(agent_id, ()))
        self.builder.mark_dirty(agent_id)


def _find_observer(state: State, framework_id: FrameworkId, role: str) -> Framework | Refused:
    """Return the framework if it has this role and the role allows transactions."""
    framework = find_framework(state, framework_id)
    if isinstance(framework, Refused):
        return framework
    if role not in framework.roles:
        text = f"framework {framework.id} is not in role {role[:140]!r}"
        return Refused(Reason.NOT_ITS_ROLE, text)
    if not policy_of(state, role).is_open:
        text = f"role {role} does not allow transactions; run `quorate policy set {role} --open`"
        return Refused(Reason.NOT_OPEN, text)
    return framework
