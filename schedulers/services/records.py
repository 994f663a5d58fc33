"""The stored state of the services scheduler. A field is never renamed; a new one has a default."""

from datetime import UTC, datetime
from typing import Literal

import msgspec

from schedulers.sdk import Record
from schedulers.services.definitions.app import App
from schedulers.services.definitions.pod import Pod

# `restart` replaces instances, `scale` changes their number, and `update` changes neither.
ActionKind = Literal["start", "scale", "restart", "update", "stop"]
Outcome = Literal["succeeded", "failed", "canceled"]


class Service(Record, frozen=True):
    """One version of an app or a pod. Versions are timestamps, and sort in time order."""

    version: str
    revision: str  # The version that last changed the tasks. Instances carry it as their version.
    created: str
    scaled: str
    configured: str  # The version of the last change other than scaling.
    app: App | None = None
    pod: Pod | None = None

    @property
    def definition(self) -> App | Pod:
        """The app or the pod."""
        definition = self.app or self.pod
        assert definition is not None
        return definition

    @property
    def id(self) -> str:
        """The id, which also names the replica set."""
        return self.definition.id


class Group(Record, frozen=True):
    """A group. Its members are the services and groups whose ids start with its own."""

    version: str
    dependencies: tuple[str, ...] = ()
    role: str = ""  # The role against whose room it counts. Empty: the implicit role.
    is_implied: bool = False  # Only the id of a member created it.


class Action(Record, frozen=True):
    """The change of one service in a deployment."""

    kind: ActionKind
    service_id: str
    is_pod: bool = False


class Deployment(Record, frozen=True):
    """A change of several services. The actions of one step run in parallel."""

    id: str
    version: str
    steps: tuple[tuple[Action, ...], ...]
    step: int = 0  # The index of the running step.
    rolls_back: bool = True  # Whether a failure starts a rollback.
    rollback_of: str = ""  # The deployment that this one reverses.
    groups_before: dict[str, Group | None] = msgspec.field(default_factory=dict)
    outcome: Outcome | None = None
    reason: str = ""  # Why it failed or was canceled.
    rollback_id: str = ""  # The deployment that reverses this one.
    ended_at: float = 0
    roles: tuple[str, ...] = ()  # Of its services, before and after. Earlier releases store none.
    has_deadline: bool = False  # Services without a deadline label get the default deadline.
    skips_canaries: bool = False  # It returns to an earlier version.

    @property
    def actions(self) -> list[Action]:
        """The actions of all steps."""
        return [action for step in self.steps for action in step]

    @property
    def current_actions(self) -> tuple[Action, ...]:
        """The actions of the running step."""
        return self.steps[self.step] if self.step < len(self.steps) else ()


class TaskFailure(Record, frozen=True):
    """The latest failure among a service's tasks."""

    task_id: str
    agent_id: str
    host: str
    state: str
    message: str
    revision: str
    at: float


def timestamp(seconds: float) -> str:
    """Format a time like Marathon: `2024-05-01T12:00:00.000Z`."""
    moment = datetime.fromtimestamp(round(seconds, 3), UTC)
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def seconds_of(version: str) -> float:
    """Return the time that a version names."""
    return datetime.fromisoformat(version).timestamp()
