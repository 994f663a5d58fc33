"""Recognize the kind of workload that each document of a definition file describes."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, NamedTuple

from protocol.parsing.numbers import show
from quorate.cli.commands.frameworks.definitions import Definition
from quorate.schedulers import kinds

Json = dict[str, Any]


class WorkloadKind(NamedTuple):
    """A kind of definition. `name` is its value of `kind` and its command group."""

    name: str
    scheduler: kinds.Kind
    plan_route: str  # It checks a definition and changes nothing.


STATEFUL = WorkloadKind("stateful", kinds.SERVICES, "/v2/quorate/stateful")
SERVICE = WorkloadKind("service", kinds.SERVICES, "/v2/quorate/apply")
ELASTIC = WorkloadKind("elastic", kinds.ELASTIC, "/v1/plan")
CRON = WorkloadKind("cron", kinds.CRON, "/v1/scheduler/plan")
BATCH = WorkloadKind("batch", kinds.BATCH, "/v1/plan")
ORDER = (STATEFUL, SERVICE, ELASTIC, CRON, BATCH)  # Servers start before their likely clients.

ADAPTERS = ("dask", "gitlab", "jenkins", "yarn")  # An elastic cluster's own `kind` is one of these.
KINDS = {each.name: each for each in ORDER if each != ELASTIC} | dict.fromkeys(ADAPTERS, ELASTIC)
CHOICES = f"service, stateful, cron or batch, or for an elastic cluster {', '.join(ADAPTERS)}"
GROUP_FIELDS = ("apps", "pods", "groups")
# The first kind that has one of its fields in a document is the document's kind.
OWN_FIELDS = {
    STATEFUL: ("startOrder", "quorum", "minReadySeconds", "restartOnMemberChange", "commands"),
    CRON: ("schedule", "parents"),
    SERVICE: ("id", "containers", *GROUP_FIELDS),
    BATCH: (
        *("array", "key", "maxParallel", "priority"),
        *("retryDelaySeconds", "maxRuntimeSeconds"),
    ),
}


def of_kind(definition: Definition, kind: WorkloadKind) -> Definition:
    """Return a file for the command of one kind, without `kind`. Raises: DefinitionError."""
    if kind == ELASTIC:  # Its scheduler reads the field.
        return definition
    problems, value = [], definition.value
    objects = {"": value} | {path: fields for path, fields, _ in _documents(value)}
    for path, fields in objects.items():
        if (named := fields.pop("kind", None) if isinstance(fields, dict) else None) is None:
            continue
        if (found := _named_kind(named)) is None:
            problems.append((f"{path}/kind", _unknown_kind(named)))
        elif found != kind:
            problem = f"expected {kind.name}; use `quorate apply` for {named}"
            problems.append((f"{path}/kind", problem))
    if problems:
        definition.with_problems(problems).require_valid()
    return definition


def split_by_kind(
    definition: Definition,
) -> tuple[Definition, list[tuple[WorkloadKind, Definition]]]:
    """Return the file with the problems found so far, and one request for each kind in it.

    Each elastic cluster has a request of its own. The requests are in the order of application.
    """
    documents: dict[WorkloadKind, dict[str, Json]] = {kind: {} for kind in ORDER}
    problems, unnamed = [], set()
    for path, fields, shared in _documents(definition.value):
        if not isinstance(fields, dict):
            problems.append((path, "expected an object that defines a workload"))
            continue
        named = shared if fields.get("kind") is None else fields["kind"]
        kind = _recognize(fields) if named is None else _named_kind(named)
        if named is None:
            unnamed.add(path)
        if kind is None and named is None:
            problems.append((path, f"the kind is not clear; set `kind` to {CHOICES}"))
        elif kind is None:
            problems.append((f"{path}/kind", _unknown_kind(named)))
        elif kind == ELASTIC:
            documents[kind][path] = fields
        else:
            documents[kind][path] = {key: each for key, each in fields.items() if key != "kind"}
    if not unnamed.isdisjoint(documents[STATEFUL]):  # The file may be one of `stateful apply`.
        for path, fields in list(documents[SERVICE].items()):
            if path in unnamed and _has_persistent_volume(fields):
                problems.append((path, "the kind is not clear; set `kind` to service or stateful"))
                del documents[SERVICE][path]
    problems += _repeated(documents[SERVICE], documents[STATEFUL], "id")
    problems += _repeated(documents[ELASTIC], documents[ELASTIC], "name")
    whole, parts = replace(definition, problems=()), []
    for kind, found in documents.items():
        if kind == ELASTIC:
            parts += [(kind, replace(whole, value=found[at], origins=(at,))) for at in found]
        elif found:
            parts.append((kind, replace(whole, value=list(found.values()), origins=tuple(found))))
    if not parts and not problems:
        problems.append(("", "it holds no definition"))
    return definition.with_problems(problems), parts


def _documents(value: Any) -> Iterator[tuple[str, Any, Any]]:
    """Yield each workload's path and fields, and the `kind` beside any enclosing `jobs`."""
    listed = (
        {f"/({n})": each for n, each in enumerate(value)} if type(value) is list else {"": value}
    )
    for path, each in listed.items():
        is_wrapper = isinstance(each, dict) and each.keys() - {"kind"} == {"jobs"}
        if is_wrapper and isinstance(each["jobs"], list):
            for index, job in enumerate(each["jobs"]):
                yield f"{path}/jobs({index})", job, each.get("kind")
        elif isinstance(each, list):  # One of several YAML documents is a list.
            yield from ((f"{path}({index})", item, None) for index, item in enumerate(each))
        else:
            yield path, each, None


def _recognize(fields: Json) -> WorkloadKind | None:
    return next((kind for kind, own in OWN_FIELDS.items() if fields.keys() & own), None)


def _named_kind(named: Any) -> WorkloadKind | None:
    return KINDS.get(named.lower()) if isinstance(named, str) else None


def _unknown_kind(named: Any) -> str:
    return f"{show(str(named))} is not a kind; use {CHOICES}"


def _has_persistent_volume(fields: Json) -> bool:
    match fields:
        case {"container": {"volumes": list(volumes)}}:
            return any(isinstance(each, dict) and "persistent" in each for each in volumes)
    return False


def _repeated(checked: dict[str, Json], others: dict[str, Json], key: str) -> list[tuple[str, str]]:
    """Find the names that two requests share, because no scheduler sees both before a change."""
    first = {str(fields.get(key)).strip("/"): path for path, fields in reversed(others.items())}
    return [
        (f"{path}/{key}", f"{name} is defined twice")
        for path, fields in checked.items()
        if isinstance(name := fields.get(key), str) and first.get(name.strip("/"), path) != path
    ]
