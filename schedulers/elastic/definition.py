"""The definition of an elastic cluster, and its validation.

Definitions are stored, so a field is never renamed and a new field has a default.
"""

import re
from functools import reduce
from operator import or_
from typing import Annotated, Any

import msgspec

from protocol.messages.values import Constraint
from protocol.parsing.constraints import parse_constraints
from protocol.parsing.durations import parse_seconds
from schedulers.elastic.sizes import Size
from schedulers.sdk.http import HttpError, convert

NODES_MAX = 1000  # in one cluster; each is polled every second
NAME = re.compile(r"[a-z0-9][a-z0-9_-]{0,39}")
DURATIONS = ("starve_s", "idle_s", "drain_s", "yield_s", "join_s")
MYRIAD_PROFILES = {
    "zero": Size(),
    "small": Size(2, 2048),
    "medium": Size(4, 4096),
    "large": Size(10, 12288),
}
YIELD_CHARACTERS_MAX = 250  # the names are stored in one label
_YIELD_NAME = re.compile(r"[^,\x00-\x1f]+")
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


class Definition(Section, frozen=True):
    """One cluster. `settings` belongs to the adapter that `kind` names."""

    name: str
    kind: str
    home: str = ""
    uris: tuple[str, ...] = ()
    image: str = ""
    user: str = ""
    role: str = ""
    environment: dict[str, str] = {}
    constraints: tuple[str, ...] = ()
    one_per_agent: bool | None = None
    profiles: dict[str, Profile] = {}
    scaling: Scaling = Scaling()
    settings: dict[str, Any] = {}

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


def read_definition(value: Any) -> Definition:
    """Return the definition in decoded JSON. Raises: HttpError, which names the field."""
    definition: Definition = convert(_normalized(value), Definition)
    scaling = definition.scaling
    if not NAME.fullmatch(definition.name):
        text = "use up to 40 lower-case letters, digits, - and _, starting with a letter or a digit"
        raise HttpError(400, text, field="name")
    for field in ("profile", "max_profile"):
        if name := getattr(scaling, field):
            require_profile(definition, name, f"scaling.{field}")
    if scaling.min_nodes > scaling.max_nodes:
        text = f"it exceeds max_nodes, which is {scaling.max_nodes}; raise that too"
        raise HttpError(400, text, field="scaling.min_nodes")
    names = scaling.yield_to
    if len(",".join(names)) > YIELD_CHARACTERS_MAX or not all(map(_YIELD_NAME.fullmatch, names)):
        text = f"list names of frameworks or roles, of {YIELD_CHARACTERS_MAX} characters in all"
        raise HttpError(400, text, field="scaling.yield_to")
    for name, text in definition.environment.items():
        if not name or "=" in name or "\0" in name + text:
            raise HttpError(400, f"{name!r} is not a valid variable", field="environment")
    read_constraints(definition.constraints)
    return definition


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


def _normalized(value: Any) -> Any:
    """Accept any case in `kind`, units in durations, a text for a list, and numeric variables."""
    if not isinstance(value, dict):
        return value
    value = _with_lists(value, "uris", "constraints")
    if isinstance(value.get("kind"), str):
        value["kind"] = value["kind"].lower()
    if isinstance(variables := value.get("environment"), dict):
        value["environment"] = {
            name: str(each).lower() if isinstance(each, bool | int | float) else each
            for name, each in variables.items()
        }
    if isinstance(value.get("scaling"), dict):
        scaling = value["scaling"] = _with_lists(value["scaling"], "yield_to")
        for name in DURATIONS:
            try:
                if isinstance(scaling.get(name), str):
                    scaling[name] = parse_seconds(scaling[name])
            except ValueError as error:
                raise HttpError(400, str(error), field=f"scaling.{name}") from None
    return value


def _with_lists(section: dict[str, Any], *names: str) -> dict[str, Any]:
    """Return a copy without empty keys, and with the named texts as lists of one item."""
    return {
        name: [each] if name in names and isinstance(each, str) else each
        for name, each in section.items()
        if each is not None
    }
