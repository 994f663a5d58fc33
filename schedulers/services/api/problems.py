"""List all problems of a refused document, as far as they do not depend on the stored services."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import islice
from typing import Any

from schedulers.field_error import PROBLEMS_MAX, find_all_problems
from schedulers.sdk.short_names import as_written
from schedulers.services.definitions import ids
from schedulers.services.definitions.app import App
from schedulers.services.definitions.app_reader import read_app
from schedulers.services.definitions.decoding import Json
from schedulers.services.definitions.documents import GROUP_FIELDS
from schedulers.services.definitions.pod import Pod, read_pod
from schedulers.services.effort import EFFORT_MAX, effort_of
from schedulers.services.errors import Invalid, TooLarge
from schedulers.services.planning import translate
from schedulers.services.stateful.definition import read_sets
from schedulers.services.translation.launch_rules import check_tasks

# The search blocks the event loop, which must renew the lease.
DEFINITIONS_MAX = 50
SEARCH_EFFORT_MAX = EFFORT_MAX // 4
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


Reader = Callable[[Json, str], App | Pod]  # It takes the fields and the id of their group.


def read_service(fields: Json, base: str) -> App | Pod:
    """Read an app or a pod. Raises: Invalid."""
    return read_pod(fields, base) if "containers" in fields else read_app(fields, base)


def read_set(fields: Json, base: str) -> App:
    """Read a stateful set, which is never in a group. Raises: Invalid."""
    return read_sets(fields)[""]


@contextmanager
def listing_problems(document: Any, read: Reader) -> Iterator[None]:
    """Give an `Invalid` error the list of all problems of the document."""
    try:
        yield
    except TooLarge:
        raise
    except Invalid as first:
        search = _Search(read)
        definitions = islice(_definitions(document, "", ids.ROOT), DEFINITIONS_MAX)
        found = (each for place in definitions for each in search.problems(*place))
        problems = list(islice(found, PROBLEMS_MAX))
        if all(each.reason != first.reason for each in problems):
            problems.insert(0, first)
        first.all_problems = problems[:PROBLEMS_MAX]
        raise


class _Search:
    """Validates definitions. Once its effort is used up, it only checks their structure."""

    def __init__(self, read: Reader) -> None:
        self._read, self._effort = read, 0

    def problems(self, fields: Json, path: str, base: str) -> Iterator[Invalid]:
        validate = partial(self._validate, base=base)
        for each in find_all_problems(fields, validate, SUBSTITUTES, DEPENDENTS):
            yield Invalid(path + each.field.removesuffix("/"), each.problem)

    def _validate(self, fields: Json, base: str) -> None:
        try:
            definition = self._read(fields, base)
            self._effort += effort_of(definition)
            if self._effort <= SEARCH_EFFORT_MAX:
                check_tasks(definition, translate(definition, "").spec)
        except Invalid as error:
            place = as_written(error.path.removeprefix("/"), fields, SHORT_NAMES)
            raise Invalid(f"/{place}", error.reason) from None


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
