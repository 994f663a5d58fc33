"""Applies the operations of an accept, in order, to the offered resources."""

from collections.abc import Sequence
from dataclasses import replace
from typing import TypeAlias

from master.allocator.role_tree import is_within
from master.core.agents.outdated import describe_outdated, is_outdated_for
from master.core.decision_builder import DecisionBuilder, put
from master.core.events import (
    KillRequested,
    ResourcesUnreserved,
    TaskLaunched,
    VolumeCreated,
    VolumeDoomed,
    VolumeResizing,
)
from master.core.offers.accept_resources import NOT_RESERVED, RemainingResources
from master.core.records import Agent, Framework, Offer
from master.core.reservations.operations import check_operation, operation_key, record_operation
from master.core.reservations.records import Volume
from master.core.reservations.tree import (
    Reserver,
    add_reservation,
    check_dynamic,
    check_reserve,
    find_reservation,
    plan_reserve,
)
from master.core.reservations.volume_events import (
    check_change,
    check_disk,
    check_new,
    check_size,
    check_whole,
    create_volume,
    destroy_volume,
    disk,
    find_volume,
    resize_volume,
)
from master.core.restore_offset import restore_offset
from master.core.roles.guarantees import QuotaHeadroom
from master.core.state import State
from master.core.tasks.agent_commands import (
    build_launch,
    schedule_kill_retry,
)
from master.core.tasks.lifecycle import check_kills, find_task, kill_or_report
from master.core.tasks.retry_batches import schedule_launch_batch
from master.core.tasks.validation import GroupValidator, check_executor
from protocol.messages.agent import Kill
from protocol.messages.framework import (
    CreateVolume,
    DestroyVolume,
    KillTask,
    LaunchTask,
    Operation,
    Reserve,
    ResizeVolume,
    Unreserve,
)
from protocol.messages.values import (
    Container,
    OperationState,
    OperationStatus,
    TaskDescription,
    TaskReason,
)
from protocol.messages.values import Volume as WireVolume
from protocol.model.bounds import check_count
from protocol.model.description import check_description
from protocol.model.description_size import estimate_description_bytes
from protocol.model.ids import TaskKey, task_key
from protocol.model.reasons import Reason
from protocol.model.task_permissions import find_forbidden, permissions_of, validate_isolation
from protocol.resources import Resources
from protocol.support.decision import Refused


def check_isolation(description: TaskDescription, agent: Agent, user: str) -> Refused | None:
    """Refuse isolation options that are invalid or that the agent forbids. The agent checks again.

    `user` is the user that the task or its framework specifies, if any.
    """
    isolation = description.container.isolation
    if error := validate_isolation(isolation):
        text = f"isolation of task {description.task_id}: {error}"
        return Refused(Reason.BAD_DESCRIPTION, text)
    allowed = permissions_of(agent.isolation)
    if forbidden := find_forbidden(description.container, allowed, user):
        text = f"task {description.task_id} requests {forbidden}, which agent {agent.id} does not"
        return Refused(Reason.NOT_PERMITTED, f"{text} allow (see the agent setting `allow`)")
    return None


# An operation that produces one of these events stays pending until the agent confirms it.
WAITING = (VolumeCreated, VolumeResizing, VolumeDoomed)
NamedOperation: TypeAlias = Reserve | Unreserve | CreateVolume | ResizeVolume | DestroyVolume

BYTES_MAX = 640 << 10  # Description bytes per accept, which must fit in one log entry.


class Acceptance:
    """Processes one accept, tracking the remaining resources and the launches so far."""

    def __init__(
        self,
        builder: DecisionBuilder,
        state: State,
        framework: Framework,
        offers: Sequence[Offer],
        launched: dict[str, TaskLaunched] | None = None,
    ) -> None:
        """`launched` holds the earlier launches of the same decision. New ones are added to it."""
        self._builder = builder
        self._state = state
        self._framework = framework
        self._offers = offers
        self._operations: dict[str, None] = {}
        self._volumes_made = 0
        self._launched = {} if launched is None else launched
        self._keys: list[TaskKey] = []  # The tasks that this instance has launched.
        self._bytes = 0
        self._groups = GroupValidator()
        # These values passed the checks for the previous task. Most tasks have the same ones.
        self._valid_resources: Resources | None = None
        self._allowed: tuple[Container, str] | None = None  # With the task's user.
        self._headroom = QuotaHeadroom(state)
        self._agent = state.agents[offers[0].agent_id] if offers else None
        self.left = RemainingResources(self._agent, offers)

    def apply(self, operation: Operation) -> Refused | None:
        """Validate one operation and add it to the decision.

        Refuses: NO_OFFERS, DUPLICATE_TASK, MAY_STILL_RUN, OVER_CLAIMED, TOO_MANY, BAD_DURATION,
        NOT_ITS_ROLE, and the refusals of `check_description`, `check_reserve` and `plan_reserve`.
        """
        match operation:
            case LaunchTask():
                return self._launch(operation)
            case KillTask():
                return self._kill(operation)
        name, settings = operation.operation_id, self._builder.settings
        refused = check_operation(self._framework, name, self._operations, settings)
        before = len(self._builder.events)
        refused = refused or self._apply_named(operation)
        if refused is None and name:
            self._operations[name] = None
            waits = any(isinstance(each, WAITING) for each in self._builder.events[before:])
            ended = OperationState.PENDING if waits else OperationState.FINISHED
            status = OperationStatus(name, self._framework.id, self._offers[0].agent_id, ended)
            record_operation(self._builder, self._state, status, is_known=False)
        return refused

    def finish(self) -> Refused | None:
        """Schedule the launches' retries and check the last task group. Refuses: BAD_GROUP."""
        schedule_launch_batch(self._builder, self._keys)
        return self._groups.close()

    def _apply_named(self, operation: NamedOperation) -> Refused | None:
        if self._agent is None:
            text = f"{type(operation).__name__} needs an offer, but the accept has none"
            return Refused(Reason.NO_OFFERS, text)
        if self.left.is_revocable:
            text = f"{type(operation).__name__} cannot be applied to revocable resources"
            return Refused(Reason.IS_REVOCABLE, text)
        match operation:
            case Reserve():
                return self._reserve(self._agent, operation)
            case Unreserve():
                return self._unreserve(self._agent, operation)
            case CreateVolume():
                return self._create_volume(self._agent, operation)
            case ResizeVolume():
                return self._resize_volume(self._agent, operation)
            case DestroyVolume():
                return self._destroy_volume(self._agent, operation)

    def _launch(self, operation: LaunchTask) -> Refused | None:
        description = operation.description
        refused = self._check_launch(operation)
        if refused:
            return refused
        offer = self._offers[0]
        for name in operation.reservations:
            if name != NOT_RESERVED and name not in self.left.reservations:
                text = f"task {description.task_id} names reservation {name[:140]!r}"
                text = f"{text}, which agent {offer.agent_id} does not have"
                return Refused(Reason.UNKNOWN_RESERVATION, text)
        user = description.user or self._framework.user
        if self._agent and self._allowed != (description.container, user):
            if refused := check_isolation(description, self._agent, user):
                return refused
            agent = self._agent
            if is_outdated_for(self._state, agent.isolation, offer.role, description.container):
                text = describe_outdated(description.task_id, agent.id, agent.version)
                return Refused(Reason.NOT_PERMITTED, text)
            self._allowed = description.container, user
        if description.volumes and (error := self.left.mount(description)):
            text = f"task {description.task_id} cannot mount its volumes: {error}"
            return Refused(Reason.UNKNOWN_VOLUME, text)
        draws = self.left.take(description.resources, operation.reservations)
        if draws is None:
            lack = self.left.describe_shortfall(
                f"task {description.task_id}", description.resources
            )
            if self.left.resources.contains(description.resources):
                lack = f"the reservations named by task {description.task_id} are too small"
            return Refused(Reason.OVER_CLAIMED, lack)
        if description.is_revocable != self.left.is_revocable:
            description = replace(description, is_revocable=self.left.is_revocable)
        event = TaskLaunched(
            launch=self._state.launches_next + len(self._launched),
            framework_id=self._framework.id,
            agent_id=offer.agent_id,
            role=offer.role,
            description=description,
            draws=draws,
        )
        self._launched[description.task_id] = event
        self._builder.events.append(event)
        order = build_launch(self._framework, event.launch, event.role, description)
        put(self._builder.launches, offer.agent_id, order)
        self._keys.append(task_key(self._framework.id, description.task_id))
        return None

    def _check_launch(self, operation: LaunchTask) -> Refused | None:
        description = operation.description
        task_id = description.task_id
        if not self._offers:
            text = f"task {task_id[:140]!r} needs an offer, but the accept has none"
            return Refused(Reason.NO_OFFERS, text)
        refused = check_description(
            description, self._builder.settings.grace_max_ns, self._valid_resources
        )
        if refused := refused or self._groups.add(description):
            return refused
        self._valid_resources = description.resources
        if task_id in self._launched:
            return Refused(Reason.DUPLICATE_TASK, f"task {task_id} is launched twice")
        known = find_task(self._state, self._framework, task_id)
        if known is not None:
            text = f"task {task_id} already exists: {known.status.state.name}"
            return Refused(Reason.DUPLICATE_TASK, text)
        if refused := self._check_replaced(description) or check_executor(
            self._state, self._framework, self._offers[0].agent_id, self._launched, description
        ):
            return refused
        self._bytes += estimate_description_bytes(description)
        if refused := check_count("description bytes in one accept", self._bytes, BYTES_MAX):
            return refused
        return self._check_task_limits()

    def _reserve(self, agent: Agent, operation: Reserve) -> Refused | None:
        known, framework = self.left.reservations, self._framework
        reserver = Reserver(framework.principal, framework.id, restore_offset(self._state))
        refused = (
            check_reserve(operation, len(known), self._builder.settings)
            or self._check_role(operation.role)
            or (self._check_source(operation.source) if operation.source else None)
        )
        event = refused or plan_reserve(agent, known, operation, reserver, self._builder.now_ns)
        if isinstance(event, Refused):
            return event
        wanted = operation.resources
        if not wanted and operation.reservation not in known:
            return Refused(Reason.BAD_RESOURCES, f"no resources to reserve for {operation.role}")
        if not self.left.part(operation.source).contains(wanted):
            owner = f"reservation {event.reservation.id}"
            return Refused(
                Reason.OVER_CLAIMED, self.left.describe_shortfall(owner, wanted, operation.source)
            )
        before = known[operation.source].role if operation.source else self._offers[0].role
        if refused := self._headroom.exceeds(operation.role, wanted, before):
            return refused
        self._headroom.charge(operation.role, wanted, before)
        self.left.reserve(event, self._builder.now_ns)
        add_reservation(self._builder, event)
        return None

    def _unreserve(self, agent: Agent, operation: Unreserve) -> Refused | None:
        if refused := self._check_source(operation.reservation):
            return refused
        left = self.left.part(operation.reservation)
        wanted = operation.resources or left
        if not wanted or not left.contains(wanted):
            lack = self.left.describe_shortfall(
                f"reservation {operation.reservation}", wanted, operation.reservation
            )
            return Refused(Reason.OVER_CLAIMED, lack)
        if refused := check_whole(agent.id, agent.total, wanted):
            return refused
        event = ResourcesUnreserved(agent.id, operation.reservation, wanted)
        self.left.unreserve(event)
        self._builder.events.append(event)
        return None

    def _create_volume(self, agent: Agent, operation: CreateVolume) -> Refused | None:
        source, size_bytes = operation.reservation, operation.size_bytes
        known = find_reservation(agent, self.left.reservations, source)
        if isinstance(known, Refused):
            return known
        number = self._state.volumes_next + self._volumes_made
        name = operation.volume or f"v{number}"
        refused = (
            self._check_role(known.role)
            or check_new(self._state, agent, self.left.names, name, self._builder.settings)
            or check_size(name, size_bytes)
            or check_disk(agent, operation.disk, size_bytes)
            or self._check_left(name, source, disk(size_bytes, operation.disk))
        )
        if refused:
            return refused
        volume = WireVolume(
            id=name,
            number=number,
            reservation=source,
            role=known.role,
            size_bytes=size_bytes,
            is_shared=operation.is_shared,
            principal=self._framework.principal,
            framework_id=self._framework.id,
            disk=operation.disk,
        )
        self._volumes_made += 1
        key = operation_key(self._framework.id, operation.operation_id)
        self.left.create(create_volume(self._builder, agent, volume, key))
        return None

    def _resize_volume(self, agent: Agent, operation: ResizeVolume) -> Refused | None:
        found = self._find_volume(agent, operation.volume, "resize")
        if isinstance(found, Refused):
            return found
        volume, role = found
        if operation.size_bytes == volume.wanted_bytes:
            return None
        more_bytes = max(0, operation.size_bytes - volume.held_bytes)
        refused = (
            check_size(volume.id, operation.size_bytes)
            or check_disk(agent, volume.disk, operation.size_bytes)
            or self._check_left(volume.id, volume.reservation, disk(more_bytes, volume.disk))
        )
        if refused:
            return refused
        self.left.grow(volume, more_bytes)
        key = operation_key(self._framework.id, operation.operation_id)
        resize_volume(self._builder, agent, volume, role, operation.size_bytes, key)
        return None

    def _destroy_volume(self, agent: Agent, operation: DestroyVolume) -> Refused | None:
        found = self._find_volume(agent, operation.volume, "destroy")
        if isinstance(found, Refused):
            return found
        volume, role = found
        if volume.id in self.left.mounted:
            text = f"volume {volume.id} cannot be destroyed: a task in this accept mounts it"
            return Refused(Reason.VOLUME_IN_USE, text)
        del self.left.volumes[volume.id]
        key = operation_key(self._framework.id, operation.operation_id)
        destroy_volume(self._builder, agent, volume, role, key)
        return None

    def _find_volume(self, agent: Agent, name: str, verb: str) -> tuple[Volume, str] | Refused:
        """Return an offered volume and its role, if the framework may apply `verb` to it."""
        volume = find_volume(agent, self.left.volumes, name)
        if isinstance(volume, Refused):
            return volume
        role = self.left.reservations[volume.reservation].role
        refused = self._check_role(role) or check_change(self._state, agent, volume, verb)
        return refused or (volume, role)

    def _check_left(self, name: str, source: str, wanted: Resources) -> Refused | None:
        if self.left.part(source).contains(wanted):
            return None
        return Refused(
            Reason.OVER_CLAIMED, self.left.describe_shortfall(f"volume {name}", wanted, source)
        )

    def _check_source(self, name: str) -> Refused | None:
        """Check that the framework may change a reservation: it is dynamic and within its roles."""
        assert self._agent is not None
        known = find_reservation(self._agent, self.left.reservations, name)
        if isinstance(known, Refused):
            return known
        return check_dynamic(known) or self._check_role(known.role)

    def _check_role(self, role: str) -> Refused | None:
        if any(is_within(role, mine) for mine in self._framework.roles):
            return None
        text = f"role {role[:140]!r} is not a role or sub-role of framework {self._framework.id}"
        return Refused(Reason.NOT_ITS_ROLE, text)

    def _check_replaced(self, description: TaskDescription) -> Refused | None:
        """Refuse a task if the task that it replaces may still be running."""
        if not (replaced := description.replaces):
            return None
        name = f"task {description.task_id} replaces {replaced[:140]}"
        if replaced == description.task_id or replaced in self._launched:
            return Refused(Reason.MAY_STILL_RUN, f"{name}, which is in the same accept")
        task = find_task(self._state, self._framework, replaced)
        if task is None or task.is_ended:
            return None
        text = (
            f"{name}, which may still be running: it is {task.status.state.name} on agent "
            f"{task.agent_id}; wait until it ends, or declare the agent gone"
        )
        return Refused(Reason.MAY_STILL_RUN, text)

    def _check_task_limits(self) -> Refused | None:
        settings, launched = self._builder.settings, len(self._launched)
        for owner, count, count_max in (
            ("the framework", len(self._framework.tasks), settings.framework_tasks_max),
            ("the cluster", len(self._state.tasks), settings.tasks_max),
        ):
            if count + launched >= count_max:
                text = f"{owner} has {count + launched} tasks, at most {count_max} are allowed"
                return Refused(Reason.TOO_MANY, text)
        held = self._framework.description_bytes + self._bytes
        subject = "bytes in the framework's task descriptions"
        return check_count(subject, held, settings.framework_bytes_max)

    def _kill(self, operation: KillTask) -> Refused | None:
        if refused := check_kills((operation,), self._builder.settings):
            return refused
        launched = self._launched.get(operation.task_id)
        if launched is None:
            kill_or_report(self._builder, self._state, self._framework, operation)
            return None
        key = task_key(self._framework.id, operation.task_id)
        reason, grace_ns = TaskReason.KILLED_BY_FRAMEWORK, operation.grace_ns
        self._builder.events.append(
            KillRequested(self._framework.id, operation.task_id, grace_ns, reason)
        )
        grace_ns = grace_ns or launched.description.kill_grace_ns
        kill = Kill(self._framework.id, operation.task_id, launched.launch, grace_ns, reason)
        put(self._builder.kills, self._offers[0].agent_id, kill)
        schedule_kill_retry(self._builder, key)
        return None
