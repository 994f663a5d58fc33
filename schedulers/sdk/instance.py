"""The stored state of one instance. A field is never renamed, and a new field has a default."""

from typing import Literal

import msgspec

from protocol.messages.values import Attribute, TaskReason, TaskState, TaskStatus
from protocol.model.task import is_ended
from schedulers.sdk.specs import Record


class Launch(Record, frozen=True):
    """One attempt to run an instance. It is stored before the masters are asked to launch it."""

    task_ids: tuple[str, ...]
    agent_id: str
    hostname: str
    address: str  # The agent's host name or IP address, at which its tasks' ports are reached.
    attributes: tuple[Attribute, ...]
    ports: dict[str, int]  # The host ports by name, in the order of the spec.
    launched_at: float
    statuses: dict[str, TaskStatus] = msgspec.field(default_factory=dict)  # The latest, by task id.
    started_at: float = 0  # When a task was first seen running.
    available_at: float = 0  # Since when it is running, healthy and ready. 0: it is not.
    unreachable_at: float = 0
    kill_at: float = 0  # The earliest time of the kill signal. 0: it is not being stopped.
    is_superseded: bool = False  # It belongs to an earlier declaration, so its end is no result.
    is_revocable: bool = False  # It runs on revocable resources.

    @property
    def status(self) -> TaskStatus | None:
        """The status that describes the launch best: a failed task's, or an unfinished task's."""
        known = [self.statuses[each] for each in self.task_ids if each in self.statuses]
        return min(known, key=_rank, default=None)

    @property
    def has_ended(self) -> bool:
        """Whether all tasks have reached a terminal state."""
        return len(self.statuses) == len(self.task_ids) and all(
            is_ended(each.state) for each in self.statuses.values()
        )

    def value_of(self, attribute: str) -> str | None:
        """Return the agent's value of an attribute, including `hostname` and `agent`."""
        return _agent_value(self, attribute)


class Home(Record, frozen=True):
    """The agent and the reservation that hold an instance's volumes."""

    agent_id: str
    hostname: str
    reservation: str
    role: str
    attributes: tuple[Attribute, ...] = ()

    def value_of(self, attribute: str) -> str | None:
        """Return the agent's value of an attribute, including `hostname` and `agent`."""
        return _agent_value(self, attribute)


class Instance(Record, frozen=True):
    """A named slot that the SDK keeps filled with one launch at a time."""

    name: str
    group: str  # Placement rules count the instances of one group.
    spec_id: str  # See `Instances.spec_of`.
    version: str
    created_at: float
    # `stop` keeps the instance and its volumes without running it. `remove` deletes both.
    goal: Literal["run", "stop", "remove"] = "run"
    launch: Launch | None = None  # The current launch.
    last: Launch | None = None  # The previous launch, with its final statuses.
    failures: int = 0  # Consecutive failures, which determine the back-off.
    not_before: float = 0  # The end of the back-off.
    is_finished: bool = False  # It does not restart, and `last` holds its result.
    home: Home | None = None

    @property
    def is_stopping(self) -> bool:
        """Whether the current launch is being stopped."""
        return self.launch is not None and self.launch.kill_at > 0

    @property
    def is_available(self) -> bool:
        """Whether it is running, healthy and ready, and not being stopped."""
        return self.launch is not None and self.launch.available_at > 0 and not self.is_stopping


def _agent_value(place: Launch | Home, attribute: str) -> str | None:
    """Return an attribute of the agent that holds a launch or volumes."""
    implicit = {"hostname": place.hostname, "agent": place.agent_id}
    values = (each.value for each in place.attributes if each.name == attribute)
    return implicit.get(attribute) or next(values, None)


def _rank(status: TaskStatus) -> int:
    """Order the statuses of a group's tasks, with the cause of the group's end first."""
    if status.state in (TaskState.FAILED, TaskState.ERROR) or status.reason == TaskReason.UNHEALTHY:
        return 0
    return 2 if status.state == TaskState.FINISHED or status.reason == TaskReason.GROUP_ENDED else 1
