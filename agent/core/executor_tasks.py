"""The relation between custom executors and the tasks that run in them."""

from dataclasses import replace

from agent.core.effects import Effect, SendStatuses
from agent.core.events import CheckpointEvent, StateChanged
from agent.core.kills import destroy
from agent.core.state import State, TaskRecord
from agent.core.status_updates import next_status
from protocol.messages.agent import Launch
from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.model.ids import task_key
from protocol.resources import Resources, sum_resources


def executor_of(state: State, launch: Launch) -> TaskRecord | None:
    """Return the live executor of a task, or None if it has none on this agent."""
    name = launch.description.execution.executor
    found = state.live.get(task_key(launch.framework_id, name)) if name else None
    return None if found is None else state.tasks[found]


def tasks_of(state: State, executor: TaskRecord) -> list[TaskRecord]:
    """Return the non-terminal tasks of an executor."""
    if not executor.description.execution.is_executor:
        return []
    name = executor.description.task_id
    live = (state.tasks[launch] for launch in state.live.values())
    return [
        each
        for each in live
        if each.description.execution.executor == name
        and each.framework_id == executor.framework_id
    ]


def validate_launch(state: State, launch: Launch) -> str:
    """Return the reason why the task cannot be sent to its executor, or "" if it can."""
    name = launch.description.execution.executor
    if not name:
        return ""
    executor = executor_of(state, launch)
    if executor is None or not executor.description.execution.is_executor:
        return f"its executor {name} is not on this agent"
    return f"its executor {name} is being killed" if executor.kill else ""


def total_resources(state: State, executor: TaskRecord) -> Resources:
    """Return the total resources of an executor and its tasks."""
    tasks = (executor, *tasks_of(state, executor))
    return sum_resources(each.description.resources for each in tasks)


def end_executor_tasks(
    state: State, executor: TaskRecord, ended: TaskStatus, now_ns: int
) -> tuple[list[CheckpointEvent], list[Effect]]:
    """Give a terminal status to each task of an executor that exited with status `ended`."""
    events: list[CheckpointEvent] = []
    effects: list[Effect] = []
    text = f"its executor has ended: {ended.message or ended.state.name.lower()}"
    for record in tasks_of(state, executor):
        kill = record.kill or executor.kill
        reason = kill.reason if kill else ended.reason
        if reason is TaskReason.AGENT_RESTARTED:
            kind = TaskState.FAILED
        elif kill:
            kind = TaskState.KILLED
        else:
            kind, reason = TaskState.FAILED, TaskReason.EXECUTOR_ENDED
        status = replace(next_status(record, kind, reason, text, now_ns), exit_code=0, signal=0)
        events.append(StateChanged(status, record.start_ticks))
        effects += (SendStatuses((status,)), destroy(record))
    return events, effects
