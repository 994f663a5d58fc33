"""Select the objects of a list by state, owner, name or label."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Any

from protocol.messages.operator import (
    AgentView,
    BookingView,
    FrameworkView,
    MasterView,
    OfferView,
    OperationView,
    PolicyView,
    QuotaView,
    ReservationView,
    RoleView,
    TaskView,
    VolumeView,
    WindowView,
)
from protocol.messages.values import OperationState, TaskState, VolumeState
from quorate.cli.output.identity import names_of
from quorate.cli.output.tables import progress_of, role_of
from quorate.cli.target import MisuseError

Predicate = Callable[[Any], bool]

# For each kind of view and each of its filters: the values that the filter is compared with.
FIELDS: dict[type, dict[str, Callable[[Any], Iterable[Any]]]] = {
    TaskView: {
        "state": lambda v: progress_of(v).split(),
        "framework": lambda v: (v.status.framework_id, v.framework_name),
        "agent": lambda v: (v.status.agent_id, v.agent_hostname),
        "role": lambda v: (v.role,),
        "name": names_of,
        "label": lambda v: v.description.labels,
    },
    FrameworkView: {
        "state": lambda v: (v.state,),
        "role": lambda v: v.roles,
        "name": names_of,
        "label": lambda v: v.labels,
    },
    AgentView: {
        "state": lambda v: (v.state, v.duty),
        "name": names_of,
        "attribute": lambda v: v.attributes,
    },
    MasterView: {"state": lambda v: (role_of(v), v.member)},
    OfferView: {
        "framework": lambda v: (v.framework_id,),
        "agent": lambda v: (v.agent_id, v.hostname),
        "role": lambda v: (v.role,),
    },
    OperationView: {
        "state": lambda v: (v.status.state.name,),
        "framework": lambda v: (v.status.framework_id,),
        "agent": lambda v: (v.status.agent_id, v.hostname),
    },
    RoleView: {"role": names_of},
    QuotaView: {"role": names_of},
    PolicyView: {"role": names_of},
    ReservationView: {
        "state": lambda v: (v.state,),
        "agent": lambda v: (v.agent_id, v.hostname),
        "role": lambda v: (v.reservation.role,),
        "name": names_of,
        "label": lambda v: v.reservation.labels,
    },
    BookingView: {
        "state": lambda v: (v.state,),
        "role": lambda v: (v.booking.role,),
        "name": names_of,
        "label": lambda v: v.booking.labels,
    },
    VolumeView: {
        "state": lambda v: (v.volume.state.name,),
        "agent": lambda v: (v.agent_id, v.hostname),
        "role": lambda v: (v.volume.role,),
        "name": names_of,
    },
    WindowView: {
        "state": lambda v: ("open" if v.is_begun else "scheduled",),
        "agent": lambda v: v.members,
        "name": names_of,
    },
}
STATES = {
    TaskView: " ".join(TaskState.__members__) + " healthy unhealthy ready unready",
    FrameworkView: "connected disconnected left removed",
    AgentView: (
        "connected disconnected unreachable unknown active deactivated draining drained gone"
    ),
    MasterView: "leader follower candidate voter learner non-member removed suspended unreachable",
    OperationView: " ".join(OperationState.__members__),
    ReservationView: "static dynamic ending",
    BookingView: "waiting announced open",
    VolumeView: " ".join(VolumeState.__members__),
    WindowView: "scheduled open",
}


def parse_filters(kind: type, filters: Mapping[str, Sequence[str]]) -> Predicate:
    """Return a predicate that holds for the views that pass every filter.

    A view must match one value of a filter, but all values of a label or attribute filter.

    Raises: MisuseError for an empty value or an unknown state.
    """
    predicates: list[Predicate] = []
    for name, texts in filters.items():
        values_of = FIELDS[kind][name]
        patterns = split_values(texts)
        if not all(patterns):
            raise MisuseError(f"--{name} has an empty value; omit the option to list everything")
        if name in ("label", "attribute"):
            predicates += [_match_pair(name, pattern, values_of) for pattern in patterns]
        elif name == "state":
            predicates.append(_match_state(kind, patterns, values_of))
        else:
            predicates.append(_match_any(patterns, values_of))
    return lambda view: all(predicate(view) for predicate in predicates)


def split_values(texts: Sequence[str]) -> list[str]:
    """Return the values of an option that may be repeated and may hold several values."""
    return [value.strip() for text in texts for value in text.split(",")]


def matches(value: str, pattern: str) -> bool:
    """Return whether a value equals the pattern or matches its wildcards."""
    return value == pattern or fnmatchcase(value, pattern)


def _match_any(patterns: Sequence[str], values_of: Callable[[Any], Iterable[str]]) -> Predicate:
    return lambda view: any(matches(value, each) for value in values_of(view) for each in patterns)


def _match_state(
    kind: type, patterns: Sequence[str], values_of: Callable[[Any], Iterable[str]]
) -> Predicate:
    known = STATES[kind].lower().split()
    patterns = [pattern.lower() for pattern in patterns]
    for pattern in patterns:
        if not any(matches(state, pattern) for state in known):
            raise MisuseError(f"--state: {pattern!r} is not one of {', '.join(known)}")
    return _match_any(patterns, lambda view: map(str.lower, values_of(view)))


def _match_pair(option: str, text: str, pairs_of: Callable[[Any], Iterable[Any]]) -> Predicate:
    """Parse KEY, KEY=VALUE, KEY==VALUE, KEY:VALUE or KEY!=VALUE."""
    key, separator, pattern = text.partition("=" if "=" in text else ":")
    is_negated = bool(separator) and key.endswith("!")
    key = key.removesuffix("!").strip()
    pattern = pattern.removeprefix("=").strip() if separator else "*"
    if not key or any(each in key for each in " !;<>~") or ";" in pattern:
        raise MisuseError(f"--{option}: {text!r} is not KEY, KEY=VALUE or KEY!=VALUE")

    def has_pair(view: Any) -> bool:
        return any(each.name == key and matches(each.value, pattern) for each in pairs_of(view))

    return lambda view: has_pair(view) != is_negated
