"""List all problems of a refused document, as far as they do not depend on the stored services."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import islice
from typing import Any

from schedulers.field_error import PROBLEMS_MAX, find_all_problems
from schedulers.sdk.short_names import as_written
from schedulers.services.definitions import ids
from schedulers.services.definitions.app_reader import read_app
from schedulers.services.definitions.decoding import Json
from schedulers.services.definitions.documents import GROUP_FIELDS
from schedulers.services.definitions.pod import read_pod
from schedulers.services.errors import Invalid
from schedulers.services.planning import translate
from schedulers.services.stateful.definition import read_sets
from schedulers.services.stateful.specs import check_specs
from schedulers.services.translation.launch_rules import check_tasks

DEFINITIONS_MAX = 50  # The search blocks the event loop, which must renew the lease.
SHORT_NAMES = {
    "command": "cmd",
    "image": "container/docker/image",
    "limits": "resourceLimits",
    "secrets": "secretFiles",
    "env": "environment",
    "constraints": "scheduling/placement/constraints",
}
SUBSTITUTES = {"id": "any", "cmd": "true", "command": "true"}
_CHECKS = ("healthChecks", "readinessChecks")
_LIMITS = ("limits", "resourceLimits")
DEPENDENTS = {
    **dict.fromkeys(("ports", "portDefinitions", "container"), _CHECKS),
    **dict.fromkeys(("cpus", "mem"), _LIMITS),
    "networks": ("container", *_CHECKS),
    "image": ("container", *_CHECKS),
    "secrets": ("container", "containers", *_CHECKS),
    "volumes": ("containers",),
    "instances": ("quorum",),
    "id": ("dependencies",),
}


def validate_service(fields: Json, base: str) -> None:
    """Raises: Invalid for the first problem of an app or a pod in the group `base`."""
    definition = (read_pod if "containers" in fields else read_app)(fields, base)
    check_tasks(definition, translate(definition, "").spec)


def validate_set(fields: Json, base: str) -> None:
    """Raises: Invalid for the first problem of a stateful set."""
    definition = read_sets(fields)[""]
    check_tasks(definition, check_specs(definition, ""))


@contextmanager
def listing_problems(document: Any, validate: Callable[[Json, str], None]) -> Iterator[None]:
    """Give an `Invalid` error the list of all problems of the document."""
    try:
        yield
    except Invalid as first:
        definitions = islice(_definitions(document, "", ids.ROOT), DEFINITIONS_MAX)
        found = (each for place in definitions for each in _problems(*place, validate))
        problems = list(islice(found, PROBLEMS_MAX))
        if all(each.reason != first.reason for each in problems):
            problems.insert(0, first)
        first.all_problems = problems[:PROBLEMS_MAX]
        raise


def _definitions(document: Any, path: str, base: str) -> Iterator[tuple[Json, str, str]]:
    """Yield each definition with its path in the document and the id of its group."""
    if isinstance(document, list):
        for index, each in enumerate(document):
            if isinstance(each, dict):
                yield from _definitions(each, f"{path or '/'}({index})", base)
    elif isinstance(document, dict) and GROUP_FIELDS.isdisjoint(document):
        yield document, path, base
    elif isinstance(document, dict) and isinstance(group_id := document.get("id"), str):
        for name in sorted(GROUP_FIELDS):
            yield from _definitions(
                document.get(name), f"{path}/{name}", ids.absolute(group_id, base)
            )


def _problems(
    fields: Json, path: str, base: str, validate: Callable[[Json, str], None]
) -> Iterator[Invalid]:
    def check(remaining: Json) -> None:
        try:
            validate(remaining, base)
        except Invalid as error:
            place = as_written(error.path.removeprefix("/"), remaining, SHORT_NAMES)
            raise Invalid(f"/{place}", error.reason) from None

    for each in find_all_problems(fields, check, SUBSTITUTES, DEPENDENTS):
        yield Invalid(path + each.field.removesuffix("/"), each.problem)
