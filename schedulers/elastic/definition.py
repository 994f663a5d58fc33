"""The definition of an elastic cluster.

Definitions are stored, so a field is never renamed and a new field has a default.
"""

import re
from functools import reduce
from operator import or_
from typing import Annotated, Any

import msgspec
from msgspec import UNSET, UnsetType

from protocol.messages.values import Constraint
from protocol.parsing.constraints import parse_constraints
from protocol.resources import Resources
from schedulers.elastic.sizes import Size
from schedulers.sdk.http import HttpError
from schedulers.sdk.task_fields import Limits, OptionalTaskFields, SecretValue, Texts
from schedulers.sdk.template import resources_of

NODES_MAX = 1000  # in one cluster; each is polled every second
MYRIAD_PROFILES = {
    "zero": Size(),
    "small": Size(2, 2048),
    "medium": Size(4, 4096),
    "large": Size(10, 12288),
}
_LIKE = re.compile(r"\s*(\S+)\s+(UNLIKE|LIKE)\s+(.+)", re.DOTALL | re.IGNORECASE)

Count = Annotated[int, msgspec.Meta(ge=0, le=NODES_MAX)]
Seconds = Annotated[float, msgspec.Meta(ge=0, le=30 * 86_400)]


class Section(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Base class of the parts of a definition."""


class Profile(Section, frozen=True):
    """The capacity of a node. `mem` is in MiB."""

    cpus: Annotated[float, msgspec.Meta(ge=0, le=100_000)]
    mem: Annotated[float, msgspec.Meta(ge=0, le=1 << 32)]


class Scaling(Section, frozen=True):
    """The limits and the delays of automatic scaling. docs/guide/elastic.md describes them."""

    automatic: bool = True
    profile: str = ""
    max_profile: str = ""
    min_nodes: Count = 0
    max_nodes: Count = 10
    starve_s: Seconds = 3
    idle_s: Seconds = 60
    drain_s: Seconds = 600
    yield_s: Seconds = 30
    join_s: Annotated[float, msgspec.Meta(ge=1, le=86_400)] = 600
    yield_to: tuple[str, ...] = ("services",)


class Definition(OptionalTaskFields, frozen=True):
    """One cluster. `settings` belongs to the adapter that `kind` names."""

    name: str
    kind: str
    home: str = ""
    uris: tuple[str, ...] = ()
    image: str = ""
    user: str = ""
    role: str = ""
    environment: dict[str, str | SecretValue] = msgspec.field(default_factory=dict)
    constraints: tuple[str, ...] = ()
    one_per_agent: bool | None = None
    profiles: dict[str, Profile] = msgspec.field(default_factory=dict)
    scaling: Scaling = Scaling()
    settings: dict[str, Any] = msgspec.field(default_factory=dict)
    secrets: Texts | UnsetType = UNSET
    limits: Limits | UnsetType = UNSET
    disk: Annotated[float, msgspec.Meta(ge=0, le=1 << 30)] | UnsetType = UNSET  # MiB of each node
    gpus: Count | UnsetType = UNSET  # of each node

    @property
    def node_resources(self) -> Resources:
        """The resources that every node has beside the CPUs and the memory of its profile."""
        return resources_of(disk=self.disk or 0, gpus=self.gpus or 0)

    @property
    def sizes(self) -> dict[str, Size]:
        """The capacity of each profile. Myriad's profiles exist unless they are redefined."""
        own = {
            name: Size(round(each.cpus, 3), round(each.mem)) for name, each in self.profiles.items()
        }
        return MYRIAD_PROFILES | own

    @property
    def default_profile(self) -> str:
        """The profile of a node for which none is named."""
        return self.scaling.profile or next(iter(self.profiles), "small")

    @property
    def growth_limit(self) -> Size:
        """The capacity up to which nodes grow automatically."""
        sizes = self.sizes
        names = [self.scaling.max_profile] if self.scaling.max_profile else self.profiles or sizes
        return reduce(or_, (sizes[name] for name in names), sizes[self.default_profile])

    @property
    def largest_size(self) -> Size:
        """The most that a node can have of each resource."""
        return reduce(or_, self.sizes.values())


def require_profile(definition: Definition, name: str, field: str = "profile") -> Size:
    """Return the capacity of a profile. Raises: HttpError."""
    if name not in (sizes := definition.sizes):
        text = f"there is no profile {name!r}; use one of {', '.join(sizes)}"
        raise HttpError(400, text, field=field)
    return sizes[name]


def read_constraints(texts: tuple[str, ...]) -> tuple[Constraint, ...]:
    """Parse native constraints and Myriad's `NAME LIKE PATTERN`. Raises: HttpError."""
    constraints: list[Constraint] = []
    for index, text in enumerate(texts):
        like = _LIKE.fullmatch(text)
        native = (
            f"{like[1]}{'!~' if like[2].upper() == 'UNLIKE' else '~'}{like[3]}" if like else text
        )
        try:
            constraints += parse_constraints(native)
        except ValueError as error:
            raise HttpError(400, str(error), field=f"constraints[{index}]") from None
    return tuple(constraints)
