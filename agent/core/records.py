"""Records: what the agent remembers about each launch."""

from dataclasses import dataclass, field

from protocol.messages.agent import Launch
from protocol.messages.values import TaskDescription, TaskReason, TaskStatus
from protocol.model.ids import TaskKey, task_key
from protocol.model.task import is_ended


@dataclass(frozen=True, slots=True)
class KillIntent:
    """A task was asked to end; from `deadline_ns` on it is ended by force."""

    grace_ns: int
    deadline_ns: int
    reason: TaskReason
    text: str = ""  # why, where the reason says too little


@dataclass(slots=True)
class TaskRecord:
    """One launch, from its acceptance until the master acknowledged how it ended."""

    launch: int
    framework_id: str
    role: str
    user: str
    description: TaskDescription
    newest: TaskStatus
    start_ticks: int = 0
    pending: list[TaskStatus] = field(default_factory=list)
    kill: KillIntent | None = None
    told: int = 0  # newest status by its executor that is noted
    started_ns: int = 0  # when its container was seen to run
    principal: str = ""  # of its framework

    @property
    def key(self) -> TaskKey:
        """The task this launch belongs to."""
        return task_key(self.framework_id, self.description.task_id)

    @property
    def order(self) -> Launch:
        """The master's order that it began with."""
        return Launch(
            launch=self.launch,
            framework_id=self.framework_id,
            role=self.role,
            description=self.description,
            user=self.user,
            principal=self.principal,
        )

    @property
    def is_ended(self) -> bool:
        """Whether its container has ended, or never will start."""
        return is_ended(self.newest.state)

    @property
    def is_started(self) -> bool:
        """Whether its container is known to have started."""
        return self.newest.pid > 0
