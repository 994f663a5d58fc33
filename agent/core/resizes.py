"""Resizes of running tasks. Each resize has a number and gets at most one result."""

from dataclasses import dataclass, replace

from agent.core.effects import ResizeContainer, SendStatuses
from agent.core.events import StateChanged
from agent.core.state import Reason, State
from agent.core.status_updates import Outcome, next_status, plan_retry
from protocol.messages.agent import Resize
from protocol.messages.values import TaskReason
from protocol.model.ids import task_key
from protocol.resources import EMPTY, Resources, format_resources
from protocol.support.decision import Decision, Refused

PENDING_MAX = 8  # With this many unacknowledged updates of a launch, resizes are ignored.


@dataclass(frozen=True, slots=True)
class AcceptResize:
    """The master requests different resources for a task."""

    resize: Resize


@dataclass(frozen=True, slots=True)
class ContainerResized:
    """A container has its new limits or, if `error` is set, still has the old ones."""

    launch: int
    number: int
    resources: Resources
    error: str = ""


def decide_resize(state: State, command: AcceptResize) -> Outcome:
    """Start a resize. For a completed resize, resend the status, which the master has missed.

    Refuses: UNKNOWN_LAUNCH, BAD_RESIZE. The master learns the actual state from status updates.
    """
    resize = command.resize
    record = state.tasks.get(resize.launch)
    if record is None or record.key != task_key(resize.framework_id, resize.task_id):
        return Refused(Reason.UNKNOWN_LAUNCH, f"launch {resize.launch}")
    if "cpus" not in resize.resources.scalars or "mem" not in resize.resources.scalars:
        return Refused(Reason.BAD_RESIZE, format_resources(resize.resources))
    if record.is_ended:
        return Decision(effects=(SendStatuses(tuple(record.pending)),))
    if resize.number <= record.newest.resize:
        return Decision(effects=(SendStatuses((record.newest,)),))
    if not record.is_started or len(record.pending) >= PENDING_MAX:
        return Decision()  # The master retries.
    return Decision(effects=(ResizeContainer(resize.launch, resize.number, resize.resources),))


def decide_resized(state: State, command: ContainerResized, now_ns: int) -> Outcome:
    """Report the result of a resize as a status update of the launch.

    Refuses: UNKNOWN_LAUNCH, ENDED_LAUNCH; KNOWN_LAUNCH if the resize already has a result.
    """
    record = state.tasks.get(command.launch)
    if record is None or not (record.is_started or record.is_ended):
        return Refused(Reason.UNKNOWN_LAUNCH, f"launch {command.launch}")
    if record.is_ended:
        return Refused(Reason.ENDED_LAUNCH, f"launch {command.launch}")
    if command.number <= record.newest.resize:
        return Refused(Reason.KNOWN_LAUNCH, f"launch {command.launch}")
    reason = TaskReason.RESIZE_REFUSED if command.error else TaskReason.RESIZED
    text = command.error or format_resources(command.resources)
    status = next_status(record, record.newest.state, reason, text, now_ns)
    resources = EMPTY if command.error else command.resources
    status = replace(status, resize=command.number, resize_refused=bool(command.error))
    return Decision(
        events=(StateChanged(status, record.start_ticks, resources=resources),),
        effects=(SendStatuses((status,)),),
        soft=plan_retry(state, now_ns),
    )
