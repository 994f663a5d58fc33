"""The parts that the definitions of apps and pods share.

Definitions are stored, so a field is never renamed and a new field has a default.
"""

from typing import Annotated, Any, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from schedulers.sdk.task_fields import OptionalTaskFields, TaskFields, Texts

INSTANCES_MAX = 10_000  # of one app or pod
ADDED_FIELDS = ("files", "hostPaths", "devices", "secretFiles")  # those of `TaskPart`

# Numbers keep the type that they were written with, so that clients read back what they sent.
Seconds = Annotated[int, Meta(ge=0, le=86_400)] | Annotated[float, Meta(ge=0, le=86_400)]
Interval = Annotated[int, Meta(ge=1, le=86_400)] | Annotated[float, Meta(ge=0.1, le=86_400)]
Amount = Annotated[int, Meta(ge=0, le=10**9)] | Annotated[float, Meta(ge=0, le=10**9)]
Fraction = Annotated[float, Meta(ge=0, le=1)]
Factor = Annotated[float, Meta(ge=1, le=1000)]
Count = Annotated[int, Meta(ge=0, le=INSTANCES_MAX)]
Failures = Annotated[int, Meta(ge=0, le=1000)]
PortNumber = Annotated[int, Meta(ge=0, le=65_535)]
KillSelection = Literal["YOUNGEST_FIRST", "OLDEST_FIRST"]
# The values are checked during translation, since msgspec's errors do not name a dictionary's key.
Labels = dict[str, Any]
Environment = dict[str, Any]


class Part(msgspec.Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    """A JSON object of a definition. None stands for an absent field."""


class TaskPart(OptionalTaskFields, frozen=True, kw_only=True, rename="camel"):
    """An app, a pod or a container, with the shared fields that Marathon does not have."""

    secret_files: Texts | UnsetType = UNSET  # Users write it as a list in `secrets`.

    @property
    def task_fields(self) -> TaskFields:
        """The shared fields in the form that the SDK adds to a task."""
        return self.to_task_fields(self.secret_files, None)


class Artifact(Part, frozen=True):
    uri: Annotated[str, Meta(min_length=1, max_length=4096)]
    extract: bool = True
    executable: bool = False
    cache: bool = False  # The agent always caches downloads.
    dest_path: str | None = None
    output_file: str | None = None  # An older name of `destPath`.


class Network(Part, frozen=True):
    mode: Literal["host", "container", "container/bridge"] = "container"
    name: str | None = None
    labels: Labels | None = None


class Secret(Part, frozen=True):
    source: str


class ResourceLimits(Part, frozen=True):
    cpus: Amount | Literal["unlimited"] | None = None
    mem: Amount | Literal["unlimited"] | None = None


class UpgradeStrategy(Part, frozen=True):
    minimum_health_capacity: Fraction = 1.0
    maximum_over_capacity: Fraction = 1.0


class UnreachableStrategy(Part, frozen=True):
    inactive_after_seconds: Amount = 0
    expunge_after_seconds: Amount = 0


Unreachable = UnreachableStrategy | Literal["disabled"] | None


class Persistent(Part, frozen=True):
    size: Annotated[int, Meta(ge=1, le=10**9)]  # MiB
    type: Literal["root", "path", "mount"] = "root"
    max_size: int | None = None
    profile_name: str | None = None
    constraints: tuple[Any, ...] = ()


def default_upgrade(*, has_volumes: bool) -> UpgradeStrategy:
    """Return Marathon's default strategy. Instances with volumes are replaced in place."""
    return UpgradeStrategy(0.5, 0.0) if has_volumes else UpgradeStrategy()


def default_unreachable(*, has_volumes: bool) -> Unreachable:
    """Return Marathon's default strategy. Instances with volumes wait for their agent."""
    return "disabled" if has_volumes else UnreachableStrategy()
