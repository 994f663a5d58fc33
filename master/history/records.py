"""The records of the task history. Their JSON form is a storage format: only add fields.

A record describes one task, agent or role during a period in which it did not change. Times are the
log's, in nanoseconds.
"""

from enum import StrEnum
from typing import TypeAlias

import msgspec
from msgspec import Struct, field

from master.allocator.role_tree import WEIGHT_MILLI
from protocol.messages.values import Attribute, Constraint
from protocol.resources import Resources


class TaskRecord(Struct, frozen=True, omit_defaults=True, tag="task"):
    """One launch of a task. A resize starts a new record with the same `launch`."""

    launch: int
    framework_id: str
    task_id: str
    role: str
    agent_id: str
    resources: Resources
    launched_ns: int
    waited_ns: int = 0  # The time from the resource request to the launch; 0 if it is unknown.
    constraints: tuple[Constraint, ...] = ()
    # The reserved portions of `resources`, by the role of the reservation.
    reserved: dict[str, Resources] = field(default_factory=dict)
    group: int = 0  # The launch number of the first task of its group; 0 if it has no group.
    has_volumes: bool = False
    is_revocable: bool = False

    @property
    def key(self) -> str:
        return task_record_key(self.launch)


class Availability(StrEnum):
    """Whether an agent is offered, and whether it counts towards the cluster's capacity."""

    ACTIVE = "active"
    INACTIVE = "inactive"  # It is deactivated, draining or briefly disconnected.
    UNREACHABLE = "unreachable"


class AgentRecord(Struct, frozen=True, omit_defaults=True, tag="agent"):
    """An agent's capacity. Reservations and volumes are summed by role."""

    agent_id: str
    hostname: str
    resources: Resources
    attributes: tuple[Attribute, ...] = ()
    availability: Availability = Availability.ACTIVE
    reserved: dict[str, Resources] = field(default_factory=dict)
    # The parts of `reserved` that persistent volumes occupy.
    volumes: dict[str, Resources] = field(default_factory=dict)
    busy_ports: Resources | None = None  # Only the leader's current placement has them.

    @property
    def key(self) -> str:
        return agent_record_key(self.agent_id)


class RoleRecord(Struct, frozen=True, omit_defaults=True, tag="role"):
    """A role's weight, quota and minimum offer size."""

    role: str
    weight_milli: int = WEIGHT_MILLI
    guarantee: dict[str, int] = field(default_factory=dict)
    limit: dict[str, int] = field(default_factory=dict)
    least: dict[str, int] | None = None  # None if the role has no policy of its own.

    @property
    def key(self) -> str:
        return f"role/{self.role}"


Record: TypeAlias = TaskRecord | AgentRecord | RoleRecord


class TaskEnd(Struct, frozen=True, omit_defaults=True):
    """A task's terminal state and reason, with its usage if the log has it."""

    state: str
    reason: str = ""
    cpu_ns: int | None = None
    memory_peak_bytes: int | None = None
    oom_kills: int | None = None


class Span(Struct, frozen=True, array_like=True):
    """A record and the period in which it held. `end_ns` is None while it still holds."""

    begin_ns: int
    end_ns: int | None
    record: Record
    task_end: TaskEnd | None = None


class Period(Struct, frozen=True, order=True):
    """The time from `since_ns` to `until_ns`."""

    since_ns: int
    until_ns: int


class AllocationSettings(Struct, frozen=True):
    """The master's settings that affect where and when tasks are placed."""

    hold_ns: int
    sorter: str = "drf"
    region: str = ""
    fairness_excludes: frozenset[str] = frozenset()
    scarce_resources: frozenset[str] = frozenset()


class HistoryPage(Struct, frozen=True):
    """The response to `ReadHistory`. The times between the `covered` periods are gaps."""

    master: str
    settings: AllocationSettings
    covered: tuple[Period, ...]
    spans: list[Span] | None = None


class Placement(Struct):
    """The current agents, tasks and roles, or one page of them in response to `ReadPlacement`."""

    settings: AllocationSettings
    records: list[Record] = field(default_factory=list)
    waiting_tasks: int = 0  # Tasks that frameworks have requested and not been offered.


def task_record_key(launch: int) -> str:
    return f"task/{launch}"


def agent_record_key(agent_id: str) -> str:
    return f"agent/{agent_id}"


encode = msgspec.json.Encoder().encode
