"""Tracks the status of operations that have an id, and resends it until it is acknowledged."""

from dataclasses import dataclass, replace

from master.core.decision_builder import DecisionBuilder, Outcome, put
from master.core.events import OperationAcknowledged, OperationUpdated
from master.core.records import Framework
from master.core.settings import Settings
from master.core.state import State, find_framework
from master.core.timers import TimerKind
from master.core.validation import RECONCILED_MAX
from protocol.messages.values import OperationState, OperationStatus
from protocol.model.bounds import check_count
from protocol.model.ids import FrameworkId, TaskKey, check_id, split_key, task_key
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused

ENDED = (OperationState.FINISHED, OperationState.FAILED)
MESSAGE_CHARACTERS_MAX = 500


@dataclass(frozen=True, slots=True)
class AcknowledgeOperations:
    """A framework acknowledges operation statuses. There is no response."""

    framework_id: FrameworkId
    operations: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ReconcileOperations:
    """Request the statuses of these operations, or of all recorded ones if none are listed."""

    framework_id: FrameworkId
    operations: tuple[str, ...]


def decide_acknowledge_operations(
    state: State, command: AcknowledgeOperations, now_ns: int, settings: Settings
) -> Outcome:
    """Drop the acknowledged operations that have ended. Unknown ids are ignored."""
    framework = state.frameworks.get(command.framework_id)
    known = {} if framework is None else framework.operations
    ended = [
        each
        for each in dict.fromkeys(command.operations[:RECONCILED_MAX])
        if each in known and known[each].state in ENDED
    ]
    return Decision(
        events=tuple(OperationAcknowledged(command.framework_id, each) for each in ended)
    )


def decide_reconcile_operations(
    state: State, command: ReconcileOperations, now_ns: int, settings: Settings
) -> Outcome:
    """Send each operation's status. A refused or acknowledged operation is UNKNOWN.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, TOO_MANY.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    if refused := check_count("operations to reconcile", len(command.operations), RECONCILED_MAX):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    for name in command.operations or framework.operations:
        known = framework.operations.get(name)
        status = known or OperationStatus(name[:140], framework.id, stamp_ns=now_ns)
        put(builder.rare_effects.operations, framework.id, status)
    return builder.decision()


def check_operation(
    framework: Framework, name: str, pending: dict[str, None], settings: Settings
) -> Refused | None:
    """Check that an operation id is valid and unique among the unacknowledged operations."""
    if not name:
        return None
    if error := check_id(name):
        return Refused(Reason.BAD_ID, f"operation id {name[:140]!r}: {error}")
    if name in framework.operations or name in pending:
        text = f"operation {name} already exists; acknowledge it, or use another id"
        return Refused(Reason.DUPLICATE_OPERATION, text)
    count = len(framework.operations) + len(pending) + 1
    subject = "pending or unacknowledged operations"
    return check_count(subject, count, settings.framework_operations_max)


def record_operation(
    builder: DecisionBuilder, state: State, status: OperationStatus, *, is_known: bool = True
) -> None:
    """Record an operation's status, and send it if it is terminal.

    Nothing is recorded if the framework has been removed.
    """
    framework = state.frameworks.get(FrameworkId(status.framework_id))
    if framework is None or framework.is_removed:
        return
    if is_known and status.operation_id not in framework.operations:
        return
    status = replace(
        status, message=status.message[:MESSAGE_CHARACTERS_MAX], stamp_ns=builder.now_ns
    )
    builder.events.append(OperationUpdated(status))
    if status.state in ENDED and framework.id in state.soft.framework_links:
        put(builder.rare_effects.operations, framework.id, status)
        _schedule_retry(builder, framework.id, status.operation_id)


def end_operation(
    builder: DecisionBuilder, state: State, key: str, agent_id: str, error: str = ""
) -> None:
    """Finish the operation with this key (`framework/operation`). An empty key is ignored."""
    if key:
        framework_id, operation_id = split_key(TaskKey(key))
        ended = OperationState.FAILED if error else OperationState.FINISHED
        status = OperationStatus(operation_id, framework_id, agent_id, ended, error)
        record_operation(builder, state, status)


def operation_key(framework_id: str, operation_id: str) -> str:
    """Return the key under which a volume records its operation, or "" if that has no id."""
    return task_key(framework_id, operation_id) if operation_id else ""


def schedule_operation_retries(builder: DecisionBuilder, framework: Framework) -> None:
    """Schedule the unacknowledged terminal statuses to be resent to a resubscribed scheduler."""
    for name, status in framework.operations.items():
        if status.state in ENDED:
            builder.set_timer(TimerKind.OPERATION_RETRY, (framework.id, name), 0)


def on_operation_retry(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    framework = state.frameworks.get(FrameworkId(key[0]))
    known = None if framework is None else framework.operations.get(key[1])
    if framework is not None and known is not None and framework.id in state.soft.framework_links:
        put(builder.rare_effects.operations, framework.id, known)
        _schedule_retry(builder, framework.id, key[1])


def apply_operation_updated(state: State, event: OperationUpdated) -> None:
    status = event.status
    framework = state.frameworks[FrameworkId(status.framework_id)]
    framework.operations[status.operation_id] = status


def apply_operation_acknowledged(state: State, event: OperationAcknowledged) -> None:
    del state.frameworks[FrameworkId(event.framework_id)].operations[event.operation_id]


def _schedule_retry(builder: DecisionBuilder, framework_id: str, name: str) -> None:
    key = (framework_id, name)
    builder.set_timer(TimerKind.OPERATION_RETRY, key, builder.settings.update_resend_ns)
