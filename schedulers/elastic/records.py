"""The stored state of clusters and nodes. A field is never renamed, and a new one has a default."""

from typing import Literal

import msgspec

from protocol.messages.values import Constraint
from schedulers.elastic.definition import Definition
from schedulers.elastic.sizes import Size
from schedulers.sdk import Record


class Failure(Record, frozen=True):
    """The latest task of a cluster that failed."""

    task_id: str
    message: str
    at: float


class ClusterRecord(Record, frozen=True):
    """A cluster. It is deleted once it `is_removed` and all of its tasks have ended."""

    definition: Definition
    role: str
    created_at: float
    is_removed: bool = False
    # The number of instances of each auxiliary service.
    services: dict[str, int] = msgspec.field(default_factory=dict)
    failure: Failure | None = None
    failures: int = 0  # Consecutive failures of nodes, which determine the back-off.
    not_before: float = 0  # The end of the back-off.


class NodeRecord(Record, frozen=True):
    """A node. It passes through the phases in order, and can skip any of them.

    - `new`: It is not registered with the managed system, and has no instance.
    - `active`: Its instance waits for resources or runs.
    - `draining`: It gets no new work, and is stopped when it is empty or at `drain_until`.
    - `leaving`: Its task is being stopped. It is unregistered afterwards.
    """

    name: str
    profile: str
    size: Size  # The capacity to which it returns after it has grown or shrunk.
    is_manual: bool = False  # A user added or resized it, so it stays while it is idle.
    is_fixed: bool = False  # A user resized it, so it does not grow with the work.
    constraints: tuple[Constraint, ...] = ()
    phase: Literal["new", "active", "draining", "leaving"] = "new"
    registration: dict[str, str] = msgspec.field(default_factory=dict)
    head: str = ""  # The address of the head that it was told to join.
    drain_until: float = 0

    @property
    def stays(self) -> bool:
        """Whether the node is not on its way out."""
        return self.phase in ("new", "active")
