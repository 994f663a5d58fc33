"""State: everything an agent must not forget when its process dies."""

from dataclasses import dataclass, field

from agent.core.records import TaskRecord
from agent.core.tallies import Tally
from protocol.messages.values import Volume
from protocol.model.ids import TaskKey

TASKS_MAX = 2048  # live and not yet acknowledged launches; all fit one registration
VOLUMES_MAX = 1000  # all fit one registration
GRACE_NS = 5_000_000_000
FORGOTTEN_MAX = 4096  # launches whose late repetition must not start them again


@dataclass(slots=True)
class State:
    """The tasks of one agent; what is soft is not in its log."""

    now_ns: int = 0
    agent_id: str = ""
    origin: str = ""  # of the masters that took it in first
    boot_id: str = ""
    tasks: dict[int, TaskRecord] = field(default_factory=dict)  # by launch
    live: dict[TaskKey, int] = field(default_factory=dict)  # launch that has not ended
    unacknowledged: dict[int, None] = field(default_factory=dict)  # launches with pending statuses
    dying: dict[int, None] = field(default_factory=dict)  # launches asked to end that have not
    timed: dict[int, int] = field(default_factory=dict)  # launch that runs → when it must end
    forgotten: dict[int, None] = field(default_factory=dict)  # oldest first
    volumes: dict[str, Volume] = field(default_factory=dict)  # kept, or to be made
    dropped: dict[int, str] = field(default_factory=dict)  # number → volume that is being deleted
    dropped_on: dict[int, str] = field(default_factory=dict)  # other disks than the first
    grace_ns: int = GRACE_NS  # by configuration: of kills where nobody chose another
    retry_ns: int = 0  # soft: when statuses and kills without an answer are repeated
    leaderless_ns: int = 0  # soft: since when no master leads us; 0: one does
    awaited: dict[int, int] = field(default_factory=dict)  # soft: executor → when it must be here
    checked: dict[int, tuple[Tally, ...]] = field(default_factory=dict)  # soft: of tasks that run
