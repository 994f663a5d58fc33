"""Describe instances with the names of Aurora's task states."""

from protocol.messages.values import TaskReason, TaskState
from schedulers import ends
from schedulers.aurora.executor.plan import HEALTH_CHECK_FAILED
from schedulers.aurora.jobs import has_succeeded
from schedulers.sdk import Instance, Launch


def state_of(instance: Instance, now: float) -> str:
    """Return the state of an instance."""
    launch = instance.launch
    if launch is None:
        if instance.goal == "stop":
            return "FINISHED" if has_succeeded(instance.last) else "FAILED"
        return "THROTTLED" if instance.not_before > now else "PENDING"
    if instance.is_stopping:
        return "RESTARTING" if instance.goal == "run" else "KILLING"
    if launch.unreachable_at:
        return "PARTITIONED"
    if instance.is_available:
        return "RUNNING"
    return "STARTING" if launch.statuses else "ASSIGNED"


def describe_end(launch: Launch) -> str:
    """Return the reason for which a launch ended."""
    status = launch.status
    if status is None or status.state == TaskState.UNREACHABLE:
        return "its agent became unreachable"
    if status.reason == TaskReason.COMMAND_EXITED and status.exit_code == HEALTH_CHECK_FAILED:
        return f"{status.message}, which means that the health check failed"
    return ends.describe_end(status)
