"""Rewrite the short names that all kinds of workload share into Marathon's fields.

Only the result is stored, so both spellings give the same definition.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from protocol.messages.values import Constraint
from protocol.parsing.constraints import parse_constraint
from schedulers.field_error import FieldError
from schedulers.sdk.short_names import move_field, set_field
from schedulers.services.definitions.decoding import Json
from schedulers.services.errors import Invalid, located

APP_PATHS = {"image": "container.docker.image", "limits": "resourceLimits"}
CONTAINER_PATHS = {
    "env": "environment",
    "limits": "resourceLimits",
    **{name: f"resources.{name}" for name in ("cpus", "mem", "disk", "gpus")},
}
POD_CONSTRAINTS = "scheduling.placement.constraints"


def expand_app(given: Json) -> Json:
    """Return an app's fields without short names. Raises: Invalid."""
    fields = dict(given)
    with _marathon_paths():
        move_field(fields, "command", "args" if _is_list(fields, "command") else "cmd")
        for name, path in APP_PATHS.items():
            move_field(fields, name, path)
        _move_secrets(fields)
    if _is_list(fields, "constraints"):
        fields["constraints"] = list(map(_as_list, fields["constraints"]))
    return fields


def expand_pod(given: Json) -> Json:
    """Return the fields of a pod and of its containers without short names. Raises: Invalid."""
    fields = dict(given)
    with _marathon_paths():
        move_field(fields, "env", "environment")
        _move_secrets(fields)
        if _is_list(fields, "constraints"):
            fields["constraints"] = list(map(_as_object, fields["constraints"]))
        move_field(fields, "constraints", POD_CONSTRAINTS)
    if _is_list(fields, "containers"):
        fields["containers"] = [
            _expand_container(each, index) if isinstance(each, dict) else each
            for index, each in enumerate(fields["containers"])
        ]
    return fields


def _expand_container(given: Json, index: int) -> Json:
    fields = dict(given)
    with located(f"/containers({index})"), _marathon_paths():
        form = "argv" if _is_list(fields, "command") else "shell"
        move_field(fields, "command", f"exec.command.{form}")
        for name, path in CONTAINER_PATHS.items():
            move_field(fields, name, path)
        _move_secrets(fields)
    if isinstance(fields.get("image"), str):
        fields["image"] = {"id": fields["image"]}
    return fields


def _move_secrets(fields: Json) -> None:
    """Marathon's `secrets` is a map, so a list of names is stored under another name."""
    if _is_list(fields, "secrets"):
        set_field(fields, "secrets", "secretFiles", fields.pop("secrets"))


def _as_list(constraint: Any) -> Any:
    """Return a text as Marathon's CLUSTER if it means the same, or else as a list of one item."""
    if not isinstance(constraint, str):
        return constraint
    attribute, _, value = constraint.partition("=")
    try:
        is_equality = parse_constraint(constraint) == Constraint(attribute, (value,))
    except ValueError:  # The translation reports it.
        is_equality = False
    return [attribute, "CLUSTER", value] if is_equality else [constraint]


def _as_object(constraint: Any) -> Any:
    if not isinstance(parts := _as_list(constraint), list) or len(parts) > 3:
        return parts
    return {"operator": ""} | dict(zip(("fieldName", "operator", "value"), parts, strict=False))


def _is_list(fields: Json, name: str) -> bool:
    return isinstance(fields.get(name), list)


@contextmanager
def _marathon_paths() -> Iterator[None]:
    try:
        yield
    except FieldError as error:
        raise Invalid(f"/{error.field}", error.problem) from None
