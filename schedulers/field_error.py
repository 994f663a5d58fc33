"""The error that names the faulty field of a definition, and the search for all such errors."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

PROBLEMS_MAX = 20  # in one response. Each costs another validation of a whole definition.
_TOP_LEVEL = re.compile(r"/?([^./\[(]*)")


class FieldError(ValueError):
    """A field is not valid. `field` is its path, such as `task.processes[0].name`."""

    def __init__(self, field: str, problem: str) -> None:
        super().__init__(f"{field}: {problem}")
        self.field, self.problem = field, problem


def find_all_problems(
    fields: Mapping[str, Any],
    validate: Callable[[dict[str, Any]], object],
    substitutes: Mapping[str, Any],
    dependents: Mapping[str, Iterable[str]],
) -> Iterator[FieldError]:
    """Yield at most one problem for each top-level field of a definition.

    `validate` raises the first problem. The faulty field is then removed, or replaced by its valid
    substitute if it is required, and the definition is validated again. The field's `dependents`
    are removed too, because its absence would cause false errors in them.
    """
    remaining, handled = dict(fields), set[str]()
    while len(handled) < PROBLEMS_MAX:
        try:
            validate(dict(remaining))
        except FieldError as error:
            name = error.field if error.field in fields else _top_level(error.field)
            if name in handled:
                return
            if name in remaining or not handled:
                yield error
            handled.add(name)
        else:
            return
        for each in (name, *dependents.get(name, ())):
            remaining.pop(each, None)
        if name in substitutes:
            remaining[name] = substitutes[name]


def details_of(problems: Iterable[FieldError], prefix: str = "") -> list[dict[str, Any]]:
    """Return the `details` of an error response. Paths have Marathon's form: `/files(0)/path`."""
    paths = str.maketrans(".[]", "/()")
    return [
        {"path": "/" + (prefix + each.field).translate(paths), "errors": [each.problem]}
        for each in problems
    ]


def _top_level(path: str) -> str:
    found = _TOP_LEVEL.match(path)
    assert found is not None
    return found[1]
