"""Effects: the I/O that the agent performs after a decision's events are durable."""

from protocol.messages.agent import Launch, VolumeReport
from protocol.messages.executor import ExecutorMessage
from protocol.messages.values import TaskStatus, Volume
from protocol.resources import Resources
from protocol.support.records import record


@record
class StartContainer:
    """Fetch the task's files and start its container, unless the container already exists."""

    launch: Launch


@record
class KillContainer:
    """Send the kill signal, and SIGKILL after the grace period. An exited container is ignored.

    For a task that runs in an executor, ask the executor to kill it.
    """

    launch: int
    grace_ns: int


@record
class ResizeContainer:
    """Change the limits of a running container and report the result under `number`."""

    launch: int
    number: int
    resources: Resources


@record
class RunCheck:
    """Run one health or readiness check of a task and report the result."""

    launch: int
    index: int  # Index of the check in the task description.


@record
class SendToExecutor:
    """Send a message to a connected executor. Other executors catch up when they subscribe."""

    executor: int  # The executor's launch number.
    message: ExecutorMessage


@record
class ResizeExecutor:
    """Set the limits of an executor's container to the sum for the executor and its tasks."""

    executor: int


@record
class DestroyContainer:
    """Clean up an exited container. Its sandbox stays until garbage collection.

    The shared directory of a task group is removed with the group's last launch.
    """

    framework_id: str
    task_id: str
    launch: int
    group: tuple[int, ...] = ()


@record
class SendStatuses:
    """Send status updates to the leader. Checkpointed updates are retried until acknowledged."""

    statuses: tuple[TaskStatus, ...]


@record
class MakeVolume:
    """Create a volume's directory if it is missing, and check that its data fits its size."""

    volume: Volume


@record
class WipeVolume:
    """Delete a volume and its data. The effect is idempotent."""

    volume: str
    number: int
    disk: str = ""


@record
class SendReports:
    """Send volume reports to the leader, which repeats its request if a report is lost."""

    reports: tuple[VolumeReport, ...]


Effect = (
    StartContainer
    | KillContainer
    | ResizeContainer
    | RunCheck
    | SendToExecutor
    | ResizeExecutor
    | DestroyContainer
    | SendStatuses
    | MakeVolume
    | WipeVolume
    | SendReports
)
