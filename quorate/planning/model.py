"""A model cluster: the master's real core, driven without a log, a network or a clock.

Scheduling goes through the core's commands. Recorded facts, such as an agent's registration or a
task that was already running, are applied as events.
"""

import sys
from collections import OrderedDict
from collections.abc import Iterator, Mapping, Sequence
from itertools import count

from msgspec.structs import asdict

from master.allocator.quota_tracker import Quota
from master.core import events as of
from master.core.allocation.cycle import build_allocator
from master.core.allocation.demand import RequestResources
from master.core.allocation.dirty_agents import AgentsDirty, AllAgentsDirty
from master.core.effects import SendOffers
from master.core.frameworks.lifecycle import SubscribeFramework, TeardownFramework
from master.core.leader_state import AgentAttached, AllocatorCached, BusyPortsReported
from master.core.leadership import TakeOver, Tick
from master.core.machine import Command, Machine
from master.core.offers.offers import AcceptOffers, DeclineOffers
from master.core.records import Task
from master.core.reservations.records import Volume
from master.core.reservations.tree import STATIC
from master.core.roles.quotas import SetQuota
from master.core.settings import Settings
from master.core.state import State, weight_of
from master.core.tasks.resizes import ResizeTask
from master.core.timers import TimerKind
from master.history.records import (
    AgentRecord,
    AllocationSettings,
    Availability,
    RoleRecord,
    TaskRecord,
)
from protocol.messages import framework as wire
from protocol.messages.values import (
    Draw,
    StaticReservation,
    TaskDescription,
    TaskState,
    TaskStatus,
)
from protocol.model.ids import AgentId, FrameworkId, task_key
from protocol.model.quantities import listed_quantities
from protocol.resources import EMPTY, Resources, sum_resources
from protocol.support.decision import Refused
from quorate.planning.errors import PlanningError


class ModelCluster:
    """Runs commands at the time `now_ns`. The caller answers `offers` before time advances."""

    def __init__(self, settings: AllocationSettings, now_ns: int) -> None:
        # A scenario may run more tasks at once than the recorded cluster did.
        limits = dict.fromkeys(
            ("frameworks_max", "tasks_max", "framework_tasks_max", "framework_bytes_max"),
            sys.maxsize,
        )
        self.settings = Settings(**(asdict(settings) | limits))
        self.state = State(now_ns=now_ns)
        self.offers: list[tuple[FrameworkId, wire.Offer]] = []
        self._machine = Machine(self.settings)
        self._numbers = count(1)
        self._dirty = self.state.soft.touched = OrderedDict[AgentId, None]()
        self._idle = self.state.soft.idle = OrderedDict[AgentId, Resources]()
        self._run(TakeOver(1, "model"))

    @property
    def due_ns(self) -> int | None:
        """The time of the core's next timer."""
        return self._machine.due(self.state)

    def tick(self, now_ns: int) -> None:
        """Advance the time and fire the timers that are due."""
        self.state.now_ns = max(now_ns, self.state.now_ns)
        if (due_ns := self.due_ns) is not None and due_ns <= self.state.now_ns:
            self._run(Tick())

    def allocate(self) -> bool:
        """Advance to the next allocation pass and run it. Return False if none is scheduled."""
        due_ns = self.state.soft.alarms.wanted.get((TimerKind.ALLOCATION, ()))
        if due_ns is not None:
            self.tick(due_ns)
        return due_ns is not None

    def prefer(self, agent_ids: Sequence[str]) -> None:
        """Make the allocator examine these agents first. A real master's order is arbitrary."""
        for agent_id in map(AgentId, reversed(dict.fromkeys(agent_ids))):
            for order in (self._dirty, self._idle):
                if agent_id in order:
                    order.move_to_end(agent_id, last=False)

    # Agents and roles

    def set_agent(self, record: AgentRecord) -> bool:
        """Add or change an agent. If its tasks do not fit, deactivate it and return False."""
        agent_id, state = AgentId(record.agent_id), self.state
        if not self._has_room(record):
            self._apply(of.AgentDeactivated(agent_id))
            return False
        if agent_id in state.agents:
            state.agents[agent_id].volumes = {}
        reserved = tuple(StaticReservation(*each) for each in record.reserved.items())
        self._apply(
            of.AgentAdmitted(
                agent_id=agent_id,
                hostname=record.hostname,
                resources=record.resources,
                attributes=record.attributes,
                reserved=reserved,
            )
        )
        # A volume whose agent has not confirmed it occupies disk, and is never offered.
        state.agents[agent_id].volumes = {
            f"{role}/{disk}": Volume(f"{role}/{disk}", 0, STATIC + role, size_bytes, disk=disk)
            for role, held in record.volumes.items()
            for disk, size_bytes in held.scalars.items()
        }
        is_active = record.availability is Availability.ACTIVE
        self._apply(of.AgentActivated(agent_id) if is_active else of.AgentDeactivated(agent_id))
        if record.availability is Availability.UNREACHABLE:
            self._apply(of.AgentUnreachable(agent_id))
        self._machine.apply_soft(state, AgentAttached(agent_id, 1, can_resize=True))
        self._machine.apply_soft(state, BusyPortsReported(agent_id, record.busy_ports or EMPTY))
        self._mark_dirty(agent_id)
        return True

    def set_role(self, record: RoleRecord) -> None:
        """Set a role's weight, quota and minimum offer size."""
        role = record.role
        if record.weight_milli != weight_of(self.state, role):
            self._apply(of.WeightSet(role, record.weight_milli))
        self._apply(
            of.QuotaSet(role, listed_quantities(record.guarantee), listed_quantities(record.limit))
        )
        self._apply(of.PolicySet(role, listed_quantities(record.least or {}), sharers=1))
        self._machine.apply_soft(self.state, AllAgentsDirty(self._pass_ns))

    def check_quotas(self, records: Sequence[RoleRecord]) -> None:
        """Raises: PlanningError if `quorate quota set --force` would refuse these quotas."""
        quotas = {each.role: Quota(each.guarantee, each.limit) for each in records}
        if quotas:
            command = SetQuota(records[0].role, {}, {}, is_forced=True, others=quotas)
            outcome = self._machine.evaluate(self.state, command, self.state.now_ns)
            if isinstance(outcome, Refused):
                raise PlanningError(f"the masters would refuse this quota: {outcome.text}")

    # Frameworks

    def subscribe(self, role: str, *, is_region_aware: bool = False) -> FrameworkId:
        """Add a framework that wants nothing yet."""
        subscribe = wire.Subscribe(name="model", roles=(role,), is_region_aware=is_region_aware)
        reply = self._run(SubscribeFramework(subscribe, "", next(self._numbers)))
        assert isinstance(reply, wire.Subscribed)
        framework_id = FrameworkId(reply.framework_id)
        self.request(framework_id, ())
        return framework_id

    def remove(self, framework_id: FrameworkId) -> None:
        """Remove a framework that has no tasks."""
        self._run(TeardownFramework(framework_id))

    def request(self, framework_id: FrameworkId, wants: Sequence[wire.Want]) -> None:
        role = self.state.frameworks[framework_id].roles[0]
        state = self.state
        if state.soft.ledger is None:  # Without it, a request examines every idle agent.
            ledger = build_allocator(state, self.settings)
            self._machine.apply_soft(state, AllocatorCached(ledger))
        self._run(RequestResources(framework_id, wire.Request(0, role, tuple(wants))))

    def take_offers(self) -> Iterator[tuple[FrameworkId, wire.Offer]]:
        """Yield the unanswered offers, including those that the answers cause."""
        while self.offers:
            offers, self.offers = self.offers, []
            yield from (each for each in offers if each[1].offer_id in self.state.soft.offers)

    def accept(
        self, framework_id: FrameworkId, offer: wire.Offer, sizes: Sequence[Mapping[str, int]]
    ) -> list[Task]:
        """Launch tasks with these amounts on an offer, or decline it if there are none."""
        if not sizes:
            self._run(DeclineOffers(framework_id, wire.Decline(offers=(offer.offer_id,))))
            return []
        left, descriptions = offer.resources, []
        for amounts in sizes:
            resources = left.capped(dict.fromkeys(left.quantities, 0) | dict(amounts))
            descriptions.append(self._describe(resources))
            left = left - resources
        launches = tuple(map(wire.LaunchTask, descriptions))
        self._run(AcceptOffers(framework_id, wire.Accept(0, (offer.offer_id,), launches)))
        return [self._start(framework_id, each) for each in descriptions]

    # Tasks

    def place(self, framework_id: FrameworkId, record: TaskRecord) -> Task | None:
        """Put a task on its recorded agent. Return None if the agent or the room is missing."""
        agent = self.state.agents.get(AgentId(record.agent_id))
        if agent is None or not (agent.total - agent.allocated).contains(record.resources):
            return None
        draws = tuple(Draw(STATIC + role, part) for role, part in record.reserved.items())
        if not all(each.reservation in agent.reservations for each in draws):
            return None
        description = self._describe(record.resources)
        launch = self.state.launches_next
        self._apply(
            of.TaskLaunched(launch, framework_id, agent.id, record.role, description, draws)
        )
        return self._start(framework_id, description)

    def resize(self, task: Task, resources: Resources) -> bool:
        """Change a task's CPUs and memory. Return False if the core refuses."""
        wanted = Resources({name: resources.scalars[name] for name in ("cpus", "mem")})
        try:
            self._run(ResizeTask(task.framework_id, task.task_id, wanted))
        except PlanningError:
            return False
        if task.resize is not None:
            self._apply(of.ResizeSettled(task.framework_id, task.task_id, task.resizes, True))
        return True

    def end(self, task: Task) -> None:
        self._report(task, TaskState.FINISHED)
        self._mark_dirty(task.agent_id)

    def _describe(self, resources: Resources) -> TaskDescription:
        return TaskDescription(f"t{next(self._numbers)}", command=("true",), resources=resources)

    def _start(self, framework_id: FrameworkId, description: TaskDescription) -> Task:
        task = self.state.tasks[task_key(framework_id, description.task_id)]
        self._report(task, TaskState.RUNNING)
        self.state.soft.alarms.cancel(TimerKind.LAUNCH_RETRY, (task.key,))
        return task

    def _report(self, task: Task, task_state: TaskState) -> None:
        """Apply an agent's status and the framework's acknowledgement."""
        names, sequence = (task.framework_id, task.task_id), task.agent_sequence + 1
        status = TaskStatus(*names, task.agent_id, task.launch, sequence, task_state)
        self._apply(of.TaskUpdated(status, is_from_agent=True))
        self._apply(of.UpdateAcknowledged(*names, task.launch, task.updates_made))

    def _has_room(self, record: AgentRecord) -> bool:
        """Return whether the agent's present tasks fit in its new resources and reservations."""
        agent = self.state.agents.get(AgentId(record.agent_id))
        if agent is None or not agent.tasks:
            return True
        for each in agent.reservations.values():
            used = each.allocated + record.volumes.get(each.role, EMPTY)
            if not record.reserved.get(each.role, EMPTY).contains(used):
                return False
        unreserved = record.resources - sum_resources(record.reserved.values())
        drawn = sum_resources(each.allocated for each in agent.reservations.values())
        return unreserved.contains(agent.allocated - drawn)

    @property
    def _pass_ns(self) -> int:
        return self.state.now_ns + self.settings.allocation_delay_ns

    def _mark_dirty(self, agent_id: AgentId) -> None:
        self._machine.apply_soft(self.state, AgentsDirty((agent_id,), self._pass_ns))

    def _apply(self, event: of.Event) -> None:
        self._machine.apply(self.state, event)

    def _run(self, command: Command) -> object:
        """Decide and apply a command, and return its reply. Raises: PlanningError."""
        outcome = self._machine.decide(self.state, command, self.state.now_ns)
        if isinstance(outcome, Refused):
            raise PlanningError(f"the master's core refused a step: {outcome.text}")
        for event in outcome.events:
            self._apply(event)
        for soft in outcome.soft:
            # A subscription has every agent examined, for frameworks that send no request.
            if not (isinstance(command, SubscribeFramework) and isinstance(soft, AllAgentsDirty)):
                self._machine.apply_soft(self.state, soft)
        for effect in outcome.effects:
            if isinstance(effect, SendOffers):
                self.offers += [(effect.framework_id, each) for each in effect.offers]
        return outcome.reply
