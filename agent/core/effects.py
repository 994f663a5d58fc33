"""Effects: what the agent's shell is asked to do once the events behind it are durable."""

from protocol.messages.agent import Launch, VolumeReport
from protocol.messages.executor import ExecutorMessage
from protocol.messages.values import TaskStatus, Volume
from protocol.resources import Resources
from protocol.support.records import record


@record
class StartContainer:
    """Fetch what the task needs and start its container, unless one is there."""

    launch: Launch


@record
class KillContainer:
    """End a container: politely now, by force after the grace; harmless when it has ended.

    Of a task in an executor: have the executor end it.
    """

    launch: int
    grace_ns: int


@record
class ResizeContainer:
    """Give a running container other limits, and report by the number what became of it."""

    launch: int
    number: int
    resources: Resources


@record
class AskTask:
    """Ask a running task what one of its checks asks, and report the answer."""

    launch: int
    place: int  # of the check in its description


@record
class TellExecutor:
    """Send a message if the executor is connected; when it subscribes it is told what it lacks."""

    executor: int  # its launch
    message: ExecutorMessage


@record
class FitExecutor:
    """Let an executor's container have what it and its tasks by now were given."""

    executor: int


@record
class DestroyContainer:
    """Remove what is left of a container that has ended; its sandbox stays for a while.

    What its group shared goes with the last of the group's launches.
    """

    framework_id: str
    task_id: str
    launch: int
    group: tuple[int, ...] = ()


@record
class SendStatuses:
    """Tell the leading master; statuses in a record are repeated until it acknowledges."""

    statuses: tuple[TaskStatus, ...]


@record
class MakeVolume:
    """Make a volume's directory unless it is there; find out whether more is in it than may."""

    volume: Volume


@record
class WipeVolume:
    """Delete a volume with all that is in it; harmless when that is done."""

    volume: str
    number: int
    disk: str = ""


@record
class SendReports:
    """Tell the leading master about volumes; it asks again when it does not hear."""

    reports: tuple[VolumeReport, ...]


Effect = (
    StartContainer
    | KillContainer
    | ResizeContainer
    | AskTask
    | TellExecutor
    | FitExecutor
    | DestroyContainer
    | SendStatuses
    | MakeVolume
    | WipeVolume
    | SendReports
)
