"""Stores status updates until the framework acknowledges them, and keeps the task history."""

from dataclasses import dataclass, replace
from itertools import islice

from master.core.decision_builder import DecisionBuilder, Outcome, put
from master.core.events import TaskUpdated, UpdateAcknowledged
from master.core.records import Framework, Task
from master.core.restore_offset import offset_of
from master.core.roles.accounting import credit_task
from master.core.settings import Settings
from master.core.state import State, credit
from master.core.tasks.back_pressure import is_backlogged
from master.core.tasks.status_transitions import StatusRecorder, number_status
from protocol.messages.agent import StatusAcknowledgement
from protocol.messages.framework import Acknowledgement
from protocol.messages.values import Execution, TaskDescription, TaskStatus
from protocol.model.description_size import estimate_description_bytes
from protocol.model.ids import AgentId, FrameworkId, TaskKey, task_key
from protocol.model.reasons import Reason
from protocol.resources import Resources
from protocol.support.decision import Decision, Refused

# `apply` uses these limits, so they must be equal on every master and cannot be settings.
PENDING_MAX = 16  # Per task. At the limit, a new update replaces the latest pending one.
HISTORY_MAX = 1000  # Ended tasks per framework.
REMOVED_HISTORY_MAX = 50  # Ended tasks per removed framework.
REMOVED_MAX = 100  # Removed frameworks kept on record.

HISTORY_BYTES_MAX = 4096  # An ended task's description is abridged above this size.
COMMAND_CHARS_MAX = 1024  # Length of the command in an abridged description.

# Acknowledgements processed per call: half of a log entry. The other updates are resent.
ACKNOWLEDGED_MAX = 2000


@dataclass(frozen=True, slots=True)
class UpdateStatuses:
    """An agent reports task statuses."""

    agent_id: AgentId
    statuses: tuple[TaskStatus, ...]


@dataclass(frozen=True, slots=True)
class AcknowledgeUpdates:
    """A framework acknowledges status updates. There is no response."""

    framework_id: FrameworkId
    acknowledgements: tuple[Acknowledgement, ...]


def decide_update(
    state: State, command: UpdateStatuses, now_ns: int, settings: Settings
) -> Outcome:
    """Acknowledge the statuses and record the new ones.

    Refuses: AGENT_NOT_LINKED if the agent has not registered with this leader.
    """
    if command.agent_id not in state.soft.agent_links:
        text = f"agent {command.agent_id} has not registered with this master"
        return Refused(Reason.AGENT_NOT_LINKED, text)
    builder = DecisionBuilder(now_ns, settings)
    recorder = StatusRecorder(builder, state)
    for status in command.statuses:
        recorder.receive(command.agent_id, status)
    recorder.schedule_retries()
    return builder.decision()


def decide_acknowledge(
    state: State, command: AcknowledgeUpdates, now_ns: int, settings: Settings
) -> Outcome:
    """Drop each task's pending updates up to the acknowledged one, if it is still pending."""
    acknowledged: dict[TaskKey, UpdateAcknowledged] = {}
    for each in command.acknowledgements[:ACKNOWLEDGED_MAX]:
        key = task_key(command.framework_id, each.task_id)
        task = state.tasks.get(key)
        if task is None or task.launch != each.launch or not task.pending:
            continue
        before = acknowledged.get(key)
        known = before.sequence if before else task.pending[0].sequence - 1
        sequence = each.sequence - offset_of(state, task)
        if known < sequence <= task.updates_made:
            acknowledged[key] = UpdateAcknowledged(
                command.framework_id, each.task_id, each.launch, sequence
            )
    released = [
        task
        for key, event in acknowledged.items()
        if _ends_backlog(task := state.tasks[key], event.sequence)
    ]
    if not released:
        return Decision(events=tuple(acknowledged.values()))
    builder = DecisionBuilder(now_ns, settings)
    builder.events += acknowledged.values()
    for task in released:
        names = (task.framework_id, task.task_id, task.launch)
        withheld = StatusAcknowledgement(*names, task.agent_sequence)
        put(builder.acknowledgements, task.agent_id, withheld)
    return builder.decision()


def _ends_backlog(task: Task, sequence: int) -> bool:
    """Return whether the task's agent may continue once the updates up to `sequence` are gone."""
    if not is_backlogged(task, len(task.pending)) or task.is_ended:
        return False
    return not is_backlogged(task, sum(each.sequence > sequence for each in task.pending))


def apply_task_updated(state: State, event: TaskUpdated) -> None:
    status = event.status
    task = state.tasks[task_key(status.framework_id, status.task_id)]
    framework = state.frameworks[task.framework_id]
    assert task.launch == status.launch
    assert not task.is_ended
    if event.is_from_agent:
        assert status.sequence > task.agent_sequence
        task.agent_sequence = status.sequence
        task.reported = status.state
    task.updates_made += 1
    credit(state.task_counts, {task.status.state.name: 1})
    task.status = number_status(status, task.updates_made)
    if not framework.is_removed:
        task.pending = (*task.pending[: PENDING_MAX - 1], task.status)
    if status.data:  # Data is only delivered. Listings and reconciliation results omit it.
        task.status = replace(task.status, data=b"")
    if task.is_ended:
        _end(state, framework, task)
    else:
        count(state.task_counts, task)


def apply_update_acknowledged(state: State, event: UpdateAcknowledged) -> None:
    task = state.tasks[task_key(event.framework_id, event.task_id)]
    assert task.launch == event.launch
    task.pending = tuple(each for each in task.pending if each.sequence > event.sequence)
    if not task.pending and task.is_ended:
        retire(state, state.frameworks[task.framework_id], task)


def count(counts: dict[str, int], task: Task) -> None:
    """Increment the counter for the task's state."""
    name = task.status.state.name
    counts[name] = counts.get(name, 0) + 1


def retire(state: State, framework: Framework, task: Task) -> None:
    """Move an ended, fully acknowledged task to its framework's history."""
    assert task.is_ended
    assert not task.pending
    del state.tasks[task.key]
    del framework.tasks[task.task_id]
    size_bytes = estimate_description_bytes(task.description)
    framework.description_bytes -= size_bytes
    if size_bytes > HISTORY_BYTES_MAX:
        task.description = abridge(task.description)
    framework.history[task.task_id] = task
    trim_history(framework)
    if framework.is_removed and not framework.tasks:
        forget_removed(state)


def abridge(description: TaskDescription) -> TaskDescription:
    """Return the description for the history, cut to the fields that listings show."""
    command: list[str] = []
    left = COMMAND_CHARS_MAX
    for argument in description.command:
        if left <= 0:
            break
        command.append(argument if len(argument) <= left else argument[: left - 1] + "…")
        left -= len(argument) + 1
    # Only descriptions of log version 2 keep this, because all masters must hold the same state.
    is_new = description.opaque or description.container.has_runtime
    return TaskDescription(
        execution=replace(description.execution, data=b"") if is_new else Execution(),
        task_id=description.task_id,
        name=description.name,
        command=tuple(command),
        resources=Resources(description.resources.scalars),
        user=description.user,
        kill_grace_ns=description.kill_grace_ns,
        replaces=description.replaces,
        limits=description.limits,
        completion_ns=description.completion_ns,
        kill_signal=description.kill_signal,
        is_revocable=description.is_revocable,
    )


def trim_history(framework: Framework) -> None:
    """Drop the oldest tasks that exceed the history limit."""
    tasks_max = REMOVED_HISTORY_MAX if framework.is_removed else HISTORY_MAX
    excess = max(0, len(framework.history) - tasks_max)
    for task_id in tuple(islice(framework.history, excess)):
        del framework.history[task_id]


def forget_removed(state: State) -> None:
    """Drop the oldest removed frameworks that exceed `REMOVED_MAX`."""
    over = [each for each in state.frameworks.values() if each.is_removed and not each.tasks]
    over.sort(key=lambda each: each.removed_ns)
    for framework in over[: max(0, len(over) - REMOVED_MAX)]:
        del state.frameworks[framework.id]
        if framework.token:
            del state.tokens[framework.token]


def _end(state: State, framework: Framework, task: Task) -> None:
    """Release the resources of a task that has ended. This runs once per task."""
    framework.live -= 1
    del state.agents[task.agent_id].tasks[task.key]
    credit_task(state, task)
    task.ended_ns = state.now_ns
    task.kill = task.resize = None
    count(state.ended_counts, task)
    if not task.pending:
        retire(state, framework, task)
