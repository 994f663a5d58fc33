"""Classify the end of a task, in the same way for every scheduler.

A scheduler adds only its policy: which kinds of end use up a retry, and the delay before the retry.
"""

from enum import StrEnum

from protocol.messages.values import TaskReason, TaskState, TaskStatus


class TaskEnd(StrEnum):
    """The kind of a task's end."""

    SUCCEEDED = "succeeded"
    FAILED = "failed"  # An exit code, a limit, a health check, or a failed fetch or start.
    INVALID = "invalid"  # The description was refused, so a retry would be refused too.
    CANCELLED = "cancelled"  # A user or the framework killed the task.
    INTERRUPTED = "interrupted"  # A preemption, a drain, a booking or a reboot stopped the task.
    LOST = "lost"  # The result is unknown, so the task may have done its work.
    NOT_STARTED = "not_started"  # The agent dropped the launch.


# The ends that the task's own program or description caused.
OWN_ENDS = frozenset({TaskEnd.SUCCEEDED, TaskEnd.FAILED, TaskEnd.INVALID})

# None marks a reason that does not name the cause of an end. The task's state then decides.
END_BY_REASON: dict[TaskReason, TaskEnd | None] = {
    TaskReason.NONE: None,
    TaskReason.RECONCILIATION: None,
    TaskReason.AGENT_RETURNED: None,
    TaskReason.RESIZED: None,
    TaskReason.RESIZE_REFUSED: None,
    TaskReason.CHECKED: None,
    TaskReason.THROTTLED: None,
    TaskReason.GROUP_ENDED: None,
    TaskReason.COMMAND_EXITED: TaskEnd.FAILED,
    TaskReason.MEMORY_LIMIT: TaskEnd.FAILED,
    TaskReason.DISK_LIMIT: TaskEnd.FAILED,
    TaskReason.COMPLETION_TIME: TaskEnd.FAILED,
    TaskReason.UNHEALTHY: TaskEnd.FAILED,
    TaskReason.LAUNCH_FAILED: TaskEnd.FAILED,
    TaskReason.FETCH_FAILED: TaskEnd.FAILED,
    TaskReason.EXECUTOR_ENDED: TaskEnd.FAILED,
    TaskReason.EXECUTOR_SILENT: TaskEnd.FAILED,
    TaskReason.INVALID_TASK: TaskEnd.INVALID,
    TaskReason.KILLED_BY_FRAMEWORK: TaskEnd.CANCELLED,
    TaskReason.KILLED_BY_OPERATOR: TaskEnd.CANCELLED,
    TaskReason.PREEMPTED: TaskEnd.INTERRUPTED,
    TaskReason.REVOKED: TaskEnd.INTERRUPTED,
    TaskReason.AGENT_DRAINING: TaskEnd.INTERRUPTED,
    TaskReason.AGENT_RESTARTED: TaskEnd.INTERRUPTED,
    TaskReason.CUT_OFF: TaskEnd.INTERRUPTED,
    TaskReason.FRAMEWORK_REMOVED: TaskEnd.INTERRUPTED,
    TaskReason.AGENT_UNREACHABLE: TaskEnd.LOST,
    TaskReason.AGENT_FORGOT: TaskEnd.LOST,
    TaskReason.AGENT_REMOVED: TaskEnd.LOST,
    TaskReason.AGENT_GONE: TaskEnd.LOST,
    TaskReason.SUPERVISOR_LOST: TaskEnd.LOST,
}

# These states decide whatever the reason is.
_END_BY_STATE = {
    TaskState.FINISHED: TaskEnd.SUCCEEDED,
    TaskState.ERROR: TaskEnd.INVALID,
    TaskState.DROPPED: TaskEnd.NOT_STARTED,
    TaskState.GONE: TaskEnd.LOST,
    TaskState.UNREACHABLE: TaskEnd.LOST,
    TaskState.UNKNOWN: TaskEnd.LOST,
}


def classify_end(status: TaskStatus | None) -> TaskEnd:
    """Return the kind of end that a task's last status describes. Without a status it is lost."""
    if status is None:
        return TaskEnd.LOST
    if end := _END_BY_STATE.get(status.state) or END_BY_REASON.get(status.reason):
        return end
    if status.state == TaskState.KILLED:
        return TaskEnd.CANCELLED
    return TaskEnd.FAILED if status.state == TaskState.FAILED else TaskEnd.LOST


def describe_end(status: TaskStatus | None) -> str:
    """Return the cause of a task's end, as a phrase for users."""
    if status is None:
        return "its agent became unreachable"
    return status.message or (status.reason or status.state).name.lower().replace("_", " ")
