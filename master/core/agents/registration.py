"""Agent registration, disconnection, reregistration and removal."""

from dataclasses import dataclass

from master.core.agents.digest_check import match_digest
from master.core.agents.duplicate_id import check_duplicate
from master.core.agents.outdated import describe_outdated, is_outdated_for
from master.core.agents.reregistration_check import check_fit, used_of
from master.core.decision_builder import DecisionBuilder, Outcome, ToBeContinued
from master.core.effects import ConfirmRegistration
from master.core.events import AgentAdmitted, AgentRemoved, AgentUnreachable, ResizeOrdered
from master.core.leader_state import AgentAttached, AgentDetached, BusyPortsReported
from master.core.offers.offers import close_offers
from master.core.records import Agent, Declaration, ResizeOrder, Task
from master.core.reservations.operations import end_operation
from master.core.reservations.tree import rebuild_reservations
from master.core.reservations.volumes import adopt_volumes, schedule_volume_retries, unknown_volumes
from master.core.restore_offset import offset_of
from master.core.settings import Settings
from master.core.state import State, charge, charge_role, credit, credit_role
from master.core.tasks.agent_commands import send_kill, send_launch, send_resize
from master.core.tasks.status_transitions import StatusRecorder
from master.core.timers import TimerKind
from master.core.validation import check_registration
from protocol.messages.agent import AgentRegistered
from protocol.messages.agent import RegisterAgent as Registration
from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.model.access import agent_principal
from protocol.model.bounds import check_count
from protocol.model.ids import AgentId
from protocol.model.reasons import Reason
from protocol.model.task import TERMINAL
from protocol.resources import EMPTY, validate
from protocol.support.decision import Decision, Refused

GONE_MAX = 10_000  # Gone agent ids kept on record. `apply` uses the limit, so it is not a setting.


@dataclass(frozen=True, slots=True)
class RegisterAgent:
    """An agent registers on a connection. The effect `ConfirmRegistration` confirms it.

    `link` is the unique number that the RPC layer gave to the connection.
    """

    register: Registration
    principal: str
    link: int = 0


@dataclass(frozen=True, slots=True)
class AgentConnectionLost:
    """An agent's connection closed. Ignored if a newer connection has replaced it."""

    agent_id: AgentId
    link: int = 0


def decide_register(
    state: State, command: RegisterAgent, now_ns: int, settings: Settings
) -> Outcome:
    """Admit the agent, and reconcile the tasks that it reports with the master's state.

    Replies `ToBeContinued` if the task updates exceed one decision. In that case only task updates
    were made, and resubmitting the command continues from there.

    Refuses: AGENT_GONE, TOO_MANY, OTHER_PRINCIPAL, AGENT_ID_IN_USE, the refusals of
    `check_registration` and `match_digest`, and RESOURCES_IN_USE if the agent's resources no longer
    cover its tasks.
    """
    register = command.register
    agent_id = AgentId(register.agent_id)
    refused = (
        check_registration(register)
        or refuse_gone(state, agent_id)
        or _check_known(state, command, settings)
    )
    if refused:
        return refused
    agent = state.agents.get(agent_id)
    builder = DecisionBuilder(now_ns, settings)
    if register.tasks_digest:
        remaining = match_digest(state, register)
        if isinstance(remaining, Refused):
            return remaining
    else:
        # An agent with other resources may fit only after its ended tasks have been recorded.
        is_resized = agent is not None and agent.total != register.resources
        recorder = StatusRecorder(builder, state, may_skip=is_resized)
        remaining = _reconcile_tasks(builder, recorder, state, register)
        recorder.schedule_retries()
        if recorder.is_full:
            return builder.decision(ToBeContinued())
    # Revocable tasks need not fit, because they can be revoked.
    staying = [task for task in remaining if not task.is_revocable]
    admitted = _admission(command)
    has_changed = agent is None or agent.is_unreachable or _admission_of(agent) != admitted
    if has_changed and (refused := check_fit(agent, register, staying)):
        return refused
    builder.session_effects.append(
        ConfirmRegistration(agent_id, AgentRegistered(agent_id, serves_secrets=True), command.link)
    )
    if has_changed:
        # Admit after the task updates, so that tasks which have ended need not fit.
        builder.events.append(admitted)
        offer_ids = tuple(state.soft.offers_by_agent.get(agent_id, ()))
        close_offers(builder, state, offer_ids, send_rescind=True)
    _reconcile_volumes(builder, state, register, staying)
    builder.soft.append(
        AgentAttached(
            agent_id=agent_id,
            link=command.link,
            can_resize=register.can_resize,
            can_lend=register.can_lend,
            keeps_volumes=register.keeps_volumes,
            estimates=register.estimates,
            instance=register.instance,
        )
    )
    busy = EMPTY if validate(register.busy_ports) else register.busy_ports
    if busy or agent_id in state.soft.busy_ports:
        builder.soft.append(BusyPortsReported(agent_id, busy))
    builder.mark_dirty(agent_id)
    return builder.decision()


def decide_connection_lost(
    state: State, command: AgentConnectionLost, now_ns: int, settings: Settings
) -> Outcome:
    """Rescind the agent's offers and start its timeout."""
    agent_id = command.agent_id
    if state.soft.agent_links.get(agent_id) != command.link:
        return Decision()
    builder = DecisionBuilder(now_ns, settings)
    offer_ids = tuple(state.soft.offers_by_agent.get(agent_id, ()))
    close_offers(builder, state, offer_ids, send_rescind=True)
    builder.soft.append(AgentDetached(agent_id))
    builder.set_timer(TimerKind.AGENT_TIMEOUT, (agent_id,), settings.agent_timeout_ns)
    return builder.decision()


def mark_unreachable(builder: DecisionBuilder, state: State, agent: Agent) -> bool:
    """Report the agent's tasks UNREACHABLE, then mark the agent unreachable.

    Returns False if the updates exceed one decision. The caller must then call it again.
    """
    text = f"agent {agent.id} did not reconnect within the agent timeout"
    reason = TaskReason.AGENT_UNREACHABLE
    if not _transition_all(builder, state, agent, TaskState.UNREACHABLE, reason=reason, text=text):
        return False
    builder.events.append(AgentUnreachable(agent.id))
    builder.set_timer(TimerKind.AGENT_REMOVAL, (agent.id,), builder.settings.agent_removal_ns)
    return True


def add_removal(
    builder: DecisionBuilder, state: State, agent: Agent, declaration: Declaration | None = None
) -> bool:
    """Report the agent's tasks GONE and remove it. If it registers again, its tasks are killed.

    An agent that is declared gone cannot register again. Returns False if the updates exceed one
    decision; a timer then continues the removal.
    """
    declaration = declaration or agent.gone
    if declaration:
        text = f"agent {agent.id} was declared gone by {declaration.by}"
        reason = TaskReason.AGENT_GONE
    else:
        text, reason = f"agent {agent.id} never reconnected", TaskReason.AGENT_REMOVED
    if not _transition_all(builder, state, agent, TaskState.GONE, reason=reason, text=text):
        builder.set_timer(TimerKind.AGENT_REMOVAL, (agent.id,), 0)
        return False
    for volume in agent.volumes.values():
        end_operation(builder, state, volume.operation, agent.id, text)
    builder.events.append(AgentRemoved(agent.id))
    return True


def refuse_gone(state: State, agent_id: AgentId) -> Refused | None:
    """Return a refusal if the agent was declared gone."""
    agent = state.agents.get(agent_id)
    declaration = agent.gone if agent else state.gone.get(agent_id)
    return refusal_of_gone(agent_id, declaration) if declaration else None


def refusal_of_gone(agent_id: str, declaration: Declaration) -> Refused:
    """Build the refusal for an agent that was declared gone."""
    text = (
        f"agent {agent_id} was declared gone by {declaration.by}: it must kill its tasks and "
        "cannot register again; empty its work directory to register the host as a new agent"
    )
    return Refused(Reason.AGENT_GONE, text)


def apply_agent_admitted(state: State, event: AgentAdmitted) -> None:
    agent_id = AgentId(event.agent_id)
    known = state.agents.get(agent_id)
    agent = Agent(
        id=agent_id,
        hostname=event.hostname,
        address=event.address,
        principal=event.principal,
        total=event.resources,
        attributes=event.attributes,
        boot_id=event.boot_id,
        version=event.version,
        isolation=event.isolation,
        registered_ns=state.now_ns,
        reserved=event.reserved,
        reservations=rebuild_reservations(known, event.resources, event.reserved),
    )
    if known is not None:
        if not known.is_unreachable:
            subtract_capacity(state, known)
        agent.registered_ns = known.registered_ns
        agent.allocated, agent.tasks = known.allocated, known.tasks
        agent.borrowed = known.borrowed
        agent.is_deactivated, agent.drain = known.is_deactivated, known.drain
        agent.reservations_made, agent.volumes = known.reservations_made, known.volumes
        assert agent.total.contains(agent.allocated)
    state.agents[agent_id] = agent
    charge(state.capacity, agent.total.quantities)
    for each in agent.reservations.values():
        charge_role(state.reserved, each.role, each.resources.quantities)
    state.soft.ledger = None
    state.counted |= dict.fromkeys((*agent.total.ranges, *agent.total.sets))


def apply_agent_unreachable(state: State, event: AgentUnreachable) -> None:
    agent = state.agents[AgentId(event.agent_id)]
    assert not agent.is_unreachable
    agent.is_unreachable, agent.unreachable_ns = True, state.now_ns
    subtract_capacity(state, agent)
    state.soft.ledger = None


def apply_agent_removed(state: State, event: AgentRemoved) -> None:
    agent = state.agents.pop(AgentId(event.agent_id))
    assert agent.is_unreachable
    assert not agent.tasks
    state.soft.slack.pop(agent.id, None)
    state.soft.busy_ports.pop(agent.id, None)
    if agent.gone:
        state.gone[agent.id] = agent.gone
        # Eviction is safe: the tasks of an unknown agent are killed when it registers.
        if len(state.gone) > GONE_MAX:
            del state.gone[next(iter(state.gone))]


def subtract_capacity(state: State, agent: Agent) -> None:
    """Subtract the agent's capacity and reservations from the cluster totals."""
    credit(state.capacity, agent.total.quantities)
    for each in agent.reservations.values():
        credit_role(state.reserved, each.role, each.resources.quantities)


def _check_known(state: State, command: RegisterAgent, settings: Settings) -> Refused | None:
    register = command.register
    agent = state.agents.get(AgentId(register.agent_id))
    if agent is None:
        return check_count("agents", len(state.agents) + 1, settings.agents_max)
    # An agent that has joined with a token leaves the principal that it shared with others.
    if command.principal not in (agent.principal, agent_principal(agent.id)):
        text = f"agent {agent.id} does not belong to principal {command.principal!r}"
        return Refused(Reason.OTHER_PRINCIPAL, text)
    return check_duplicate(state, agent, register, command.link)


def _reconcile_volumes(
    builder: DecisionBuilder, state: State, register: Registration, tasks: list[Task]
) -> None:
    """Resend pending volume changes, and adopt the agent's volumes that the master lacks."""
    agent_id = AgentId(register.agent_id)
    agent = state.agents.get(agent_id)
    if agent is not None:
        schedule_volume_retries(builder, agent)
    if strays := unknown_volumes(agent, register.volumes):
        close_offers(
            builder, state, state.soft.offers_by_agent.get(agent_id, ()), send_rescind=True
        )
        reservations = rebuild_reservations(agent, register.resources, register.reserved)
        free = register.resources - used_of(agent, tasks, "")
        for each in reservations.values():
            free = free - each.resources
        adopt_volumes(builder, agent_id, strays, free)


def _admission(command: RegisterAgent) -> AgentAdmitted:
    register = command.register
    return AgentAdmitted(
        agent_id=register.agent_id,
        hostname=register.hostname,
        address=register.address,
        principal=command.principal,
        resources=register.resources,
        attributes=register.attributes,
        boot_id=register.boot_id,
        version=register.version,
        isolation=register.isolation,
        reserved=register.reserved,
    )


def _admission_of(agent: Agent) -> AgentAdmitted:
    """Return the admission event for the agent's current record, to detect an unchanged agent."""
    return AgentAdmitted(
        agent_id=agent.id,
        hostname=agent.hostname,
        address=agent.address,
        principal=agent.principal,
        resources=agent.total,
        attributes=agent.attributes,
        boot_id=agent.boot_id,
        version=agent.version,
        isolation=agent.isolation,
        reserved=agent.reserved,
    )


def _transition_all(
    builder: DecisionBuilder,
    state: State,
    agent: Agent,
    assumed: TaskState,
    *,
    reason: TaskReason,
    text: str,
) -> bool:
    """Move all of the agent's tasks to a state. Returns False if some need another decision."""
    recorder, is_complete = StatusRecorder(builder, state), True
    for key in agent.tasks:
        task = state.tasks[key]
        if recorder.is_full:
            is_complete = False
            break
        if task.status.state is not assumed:
            recorder.infer(task, assumed, reason, text)
    recorder.schedule_retries()
    return is_complete


def _reconcile_tasks(
    builder: DecisionBuilder, recorder: StatusRecorder, state: State, register: Registration
) -> list[Task]:
    """Apply the reported statuses, resend pending commands and return the tasks still active."""
    agent_id = AgentId(register.agent_id)
    reported: dict[tuple[str, str, int], TaskStatus] = {}
    for status in register.tasks:
        reported[status.framework_id, status.task_id, status.launch] = status
        recorder.receive(agent_id, status)
    agent = state.agents.get(agent_id)
    tasks = [state.tasks[key] for key in agent.tasks] if agent else []
    for task in tasks:
        if recorder.is_full:
            break
        if newest := reported.get((task.framework_id, task.task_id, task.launch)):
            _restore(recorder, task)
            if task.kill and recorder.state_of(task) not in TERMINAL:
                send_kill(builder, task, task.kill)
            if task.resize and not recorder.is_settled(task):
                send_resize(builder, state, task, task.resize)
            elif not task.resize and recorder.state_of(task) not in TERMINAL:
                _undo_lost_resize(builder, state, task, newest)
        elif task.reported is not TaskState.STAGING:
            text = f"agent {agent_id} reregistered without this task"
            recorder.infer(task, TaskState.GONE, TaskReason.AGENT_FORGOT, text)
        elif task.kill:
            # A launch sent on an older connection can no longer arrive, so the task never ran.
            recorder.infer(task, TaskState.KILLED, task.kill.reason, "it was never launched")
        elif is_outdated_for(state, register.isolation, task.role, task.description.container):
            text = describe_outdated(task.task_id, agent_id, register.version)
            recorder.infer(task, TaskState.DROPPED, TaskReason.LAUNCH_FAILED, text)
        else:
            _restore(recorder, task)
            send_launch(builder, state, task)
    return [task for task in tasks if recorder.state_of(task) not in TERMINAL]


def _undo_lost_resize(
    builder: DecisionBuilder, state: State, task: Task, newest: TaskStatus
) -> None:
    """Return a task to its recorded size if the agent made a resize that a restore has lost."""
    if 0 < newest.resize < offset_of(state, task) and newest.resize != task.resizes:
        order = ResizeOrder(task.resizes + 1, task.resources, builder.now_ns)
        builder.events.append(
            ResizeOrdered(task.framework_id, task.task_id, order.number, order.resources)
        )
        send_resize(builder, state, task, order)


def _restore(recorder: StatusRecorder, task: Task) -> None:
    """Restore an UNREACHABLE task's last reported state, unless the agent sent a newer one."""
    if recorder.state_of(task) is TaskState.UNREACHABLE:
        text = f"agent {task.agent_id} reconnected"
        reported = recorder.progress_of(task).reported
        recorder.infer(task, reported, TaskReason.AGENT_RETURNED, text)
