"""Resizes the CPU and memory of running tasks, one resize per task at a time.

During a resize, the task is charged the larger of the old and the new amount.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from master.allocator.quota_tracker import QuotaTracker
from master.allocator.role_tree import lineage
from master.core.decision_builder import DecisionBuilder, OperatorReply, Outcome
from master.core.events import ResizeOrdered, ResizeSettled
from master.core.offers.offers import close_offers
from master.core.offers.shared_offers import group_of
from master.core.records import Agent, ResizeOrder, Task
from master.core.reservations.records import unreserved_of
from master.core.settings import Settings
from master.core.state import (
    State,
    charge,
    charge_role,
    charged_by_role,
    credit,
    credit_role,
    find_framework,
    free_of,
)
from master.core.tasks.agent_commands import send_resize
from master.core.tasks.lifecycle import find_task
from protocol.messages.values import Draw, TaskState
from protocol.model.ids import FrameworkId, TaskId, task_key
from protocol.model.quantities import format_quantities
from protocol.model.reasons import Reason
from protocol.resources import Resources, format_amount, format_resources, validate
from protocol.support.decision import Decision, Refused
from protocol.support.text import count_of

RESIZABLE = ("cpus", "mem")


@dataclass(frozen=True, slots=True)
class ResizeTask:
    """Change a running task's cpus, mem or both. Resources that are not listed stay unchanged."""

    framework_id: FrameworkId
    task_id: TaskId
    resources: Resources


def decide_resize(state: State, command: ResizeTask, now_ns: int, settings: Settings) -> Outcome:
    """Allocate the extra resources, rescinding offers if needed, and send the resize to the agent.

    The task's next status gives the result: RESIZED, or RESIZE_REFUSED if the task uses more memory
    than its new amount.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, UNKNOWN_TASK, TASK_ENDED, BAD_RESOURCES,
    NOT_RUNNING, RESIZE_UNDERWAY, AGENT_NOT_LINKED, AGENT_TOO_OLD, OVER_CLAIMED, QUOTA_EXCEEDED.
    """
    task = _find(state, command)
    if isinstance(task, Refused):
        return task
    if refused := _check_change(task, command.resources):
        return refused
    wanted = Resources(
        {**task.resources.scalars, **command.resources.scalars},
        task.resources.ranges,
        task.resources.sets,
    )
    if wanted == (task.resize.resources if task.resize else task.resources):
        return Decision()
    if refused := _check_state(state, task) or _check_room(state, task, wanted):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    agent = state.agents[task.agent_id]
    closed = tuple(_conflicting_offers(state, agent, _more(task, wanted)))
    close_offers(builder, state, closed, send_rescind=True)
    order = ResizeOrder(task.resizes + 1, wanted, now_ns)
    builder.events.append(
        ResizeOrdered(task.framework_id, task.task_id, order.number, order.resources)
    )
    send_resize(builder, state, task, order)
    builder.mark_dirty(agent.id)
    taken = count_of(len(closed), "offer") if closed else "no offer"
    return builder.decision(
        OperatorReply(f"resized to {format_resources(wanted)}; {taken} rescinded")
    )


def apply_resize_ordered(state: State, event: ResizeOrdered) -> None:
    task = state.tasks[task_key(event.framework_id, event.task_id)]
    assert not task.is_ended
    assert task.resize is None
    assert event.number == task.resizes + 1
    before = task.held
    task.resizes = event.number
    task.resize = ResizeOrder(event.number, event.resources, state.now_ns)
    _recharge(state, task, before, task.draws)


def apply_resize_settled(state: State, event: ResizeSettled) -> None:
    task = state.tasks[task_key(event.framework_id, event.task_id)]
    assert task.resize is not None
    assert task.resize.number == event.number
    before, drawn = task.held, task.draws
    if event.is_done:
        task.description = replace(task.description, resources=task.resize.resources)
        task.draws = _within(task.draws, task.resources)
    task.resize = None
    _recharge(state, task, before, drawn)


def _find(state: State, command: ResizeTask) -> Task | Refused:
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    task = find_task(state, framework, command.task_id)
    name = f"task {command.framework_id}/{command.task_id[:140]}"
    if task is None:
        return Refused(Reason.UNKNOWN_TASK, f"{name} is not known")
    if task.is_ended:
        return Refused(Reason.TASK_ENDED, f"{name} has already ended: {task.status.state.name}")
    return task


def _check_change(task: Task, resources: Resources) -> Refused | None:
    error = validate(resources)
    if not error and not resources:
        error = "no resources were specified"
    names = [*resources.scalars, *resources.ranges, *resources.sets]
    if other := [name for name in names if name not in RESIZABLE]:
        error = f"only {' and '.join(RESIZABLE)} can be resized, not {other[0]}"
    return Refused(Reason.BAD_RESOURCES, f"resize of task {task.key}: {error}") if error else None


def _check_state(state: State, task: Task) -> Refused | None:
    if task.is_revocable:
        text = f"task {task.key} is revocable and cannot be resized: launch a new task"
        return Refused(Reason.IS_REVOCABLE, text)
    if task.resize is not None:
        text = (
            f"task {task.key} is being resized to {format_resources(task.resize.resources)}: "
            "wait for its next status"
        )
        return Refused(Reason.RESIZE_UNDERWAY, text)
    if task.agent_id not in state.soft.agent_links:
        text = f"agent {task.agent_id} of task {task.key} is not connected"
        return Refused(Reason.AGENT_NOT_LINKED, text)
    if task.reported is not TaskState.RUNNING or task.kill:
        state_name = "being killed" if task.kill else task.reported.name
        text = f"task {task.key} is {state_name}: only a running task can be resized"
        return Refused(Reason.NOT_RUNNING, text)
    if task.agent_id not in state.soft.resizers:
        version = state.agents[task.agent_id].version
        text = f"agent {task.agent_id} of version {version} cannot resize tasks: upgrade it"
        return Refused(Reason.AGENT_TOO_OLD, text)
    return None


def _check_room(state: State, task: Task, wanted: Resources) -> Refused | None:
    """Check the agent's capacity and the quotas. Offered resources count as free."""
    agent = state.agents[task.agent_id]
    more = _more(task, wanted)
    left = _unused_by_tasks(state, agent)
    for name, amount in more.items():
        has = left.get(name, 0)
        if amount > has:
            text = (
                f"task {task.key} requests {name} {format_amount(name, amount)} more; agent "
                f"{agent.id} has {format_amount(name, has)} available"
            )
            return Refused(Reason.OVER_CLAIMED, text)
    return _check_quotas(state, task, more)


def _check_quotas(state: State, task: Task, more: dict[str, int]) -> Refused | None:
    """Refuse growth that exceeds a quota limit or uses resources guaranteed to other roles."""
    if not state.quotas:
        return None
    quota_tracker = QuotaTracker(
        state.quotas, charged_by_role(state, is_offered=False), state.capacity
    )
    for branch in lineage(task.role):
        limit = state.quotas[branch].limit if branch in state.quotas else {}
        for name, amount in more.items():
            would = quota_tracker.held(branch).get(name, 0) + amount
            if name in limit and would > limit[name]:
                text = (
                    f"tasks in {branch} would use {format_quantities({name: would})}, more than "
                    f"its limit of {format_quantities({name: limit[name]})}"
                )
                return Refused(Reason.QUOTA_EXCEEDED, text)
    caps = quota_tracker.caps(task.role, more, is_owed=False)
    for name, amount in more.items():
        if amount > (cap := caps.get(name, amount)):
            text = (
                f"task {task.key} requests {name} {format_amount(name, amount)} more; the "
                f"guarantees of other roles leave {format_amount(name, cap)}"
            )
            return Refused(Reason.QUOTA_EXCEEDED, text)
    return None


def _more(task: Task, wanted: Resources) -> dict[str, int]:
    """Return the increase of each resource that grows."""
    now = task.resources.scalars
    return {
        name: amount - now.get(name, 0)
        for name, amount in wanted.scalars.items()
        if amount > now.get(name, 0)
    }


def _conflicting_offers(state: State, agent: Agent, more: Mapping[str, int]) -> Iterable[str]:
    """Return the offers to rescind in order to free the increase, oldest first."""
    free = dict(free_of(state, agent).scalars)
    closed = []
    for offer_id in state.soft.offers_by_agent.get(agent.id, ()):
        offer = state.soft.offers[offer_id]
        if all(free.get(name, 0) >= amount for name, amount in more.items()):
            break
        if not offer.rival_of and offer.unreserved:
            closed += [each.id for each in group_of(state, offer)]
            charge(free, offer.unreserved.scalars)
    return closed


def _unused_by_tasks(state: State, agent: Agent) -> dict[str, int]:
    """Return the agent's unreserved resources that tasks do not use, whether offered or not."""
    left = dict(free_of(state, agent).scalars)
    for offer_id in state.soft.offers_by_agent.get(agent.id, ()):
        offer = state.soft.offers[offer_id]
        if not offer.rival_of:
            charge(left, offer.unreserved.scalars)
    return left


def _within(draws: tuple[Draw, ...], resources: Resources) -> tuple[Draw, ...]:
    """Shrink a task's reserved portions to fit within its new resources."""
    rest, kept = resources, []
    for draw in draws:
        if part := draw.resources & rest:
            kept.append(Draw(draw.reservation, part))
            rest = rest - part
    return tuple(kept)


def _recharge(state: State, task: Task, before: Resources, drawn: tuple[Draw, ...]) -> None:
    """Replace the task's previous charge with its current one in all accounts."""
    agent, framework = state.agents[task.agent_id], state.frameworks[task.framework_id]
    agent.allocated = agent.allocated - before + task.held
    for draw in task.draws:
        known = agent.reservations[draw.reservation]
        known.allocated = known.allocated + draw.resources
        charge_role(state.drawn, task.role, draw.resources.quantities)
    for draw in drawn:
        known = agent.reservations[draw.reservation]
        known.allocated = known.allocated - draw.resources
        credit_role(state.drawn, task.role, draw.resources.quantities)
    for accounts in (framework.allocated, state.allocated):
        charge(accounts[task.role], task.held.quantities)
        credit(accounts[task.role], before.quantities)
    if state.soft.ledger is not None:
        ledger, role = state.soft.ledger, task.role
        now = unreserved_of(task.held, task.draws).quantities
        then = unreserved_of(before, drawn).quantities
        ledger.charge(framework.id, role, task.held.quantities, now)
        ledger.credit(framework.id, role, before.quantities, then)
