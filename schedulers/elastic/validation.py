"""Read and validate the definition of an elastic cluster."""

import re
from typing import Any

from schedulers.elastic.adapters.adapter import Program
from schedulers.elastic.definition import Definition, read_constraints, require_profile
from schedulers.elastic.sizes import Size
from schedulers.elastic.specs import template_of
from schedulers.field_error import FieldError, details_of, find_all_problems
from schedulers.sdk.http import HttpError, convert
from schedulers.sdk.short_names import as_written, move_field, read_duration

NAME = re.compile(r"[a-z0-9][a-z0-9_-]{0,39}")
DURATIONS = ("starve_s", "idle_s", "drain_s", "yield_s", "join_s")
YIELD_CHARACTERS_MAX = 250  # the names are stored in one label
SHORT_NAMES = {"env": "environment", "cpus": "profiles.default.cpus", "mem": "profiles.default.mem"}
SUBSTITUTES = {"name": "any", "kind": "any"}
DEPENDENTS = {"profiles": ("scaling",), "cpus": ("mem", "scaling"), "mem": ("cpus", "scaling")}
_YIELD_NAME = re.compile(r"[^,\x00-\x1f]+")


def read_definition(value: Any) -> Definition:
    """Return the definition in decoded JSON. Raises: HttpError, which lists all problems."""
    try:
        return _read(value)
    except FieldError as error:
        extra = {}
        if isinstance(value, dict):
            extra["details"] = details_of(find_all_problems(value, _read, SUBSTITUTES, DEPENDENTS))
        raise HttpError(400, error.problem, field=error.field, extra=extra) from None


def _read(value: Any) -> Definition:
    try:
        definition: Definition = convert(_normalized(value), Definition)
        _validate(definition)
    except (HttpError, FieldError) as error:
        problem = error.message if isinstance(error, HttpError) else error.problem
        written = value if isinstance(value, dict) else {}
        raise FieldError(as_written(error.field, written, SHORT_NAMES), problem) from None
    return definition


def _validate(definition: Definition) -> None:
    scaling = definition.scaling
    if not NAME.fullmatch(definition.name):
        text = "use up to 40 lower-case letters, digits, - and _, starting with a letter or a digit"
        raise FieldError("name", text)
    for field in ("profile", "max_profile"):
        if name := getattr(scaling, field):
            require_profile(definition, name, f"scaling.{field}")
    if scaling.min_nodes > scaling.max_nodes:
        text = f"it exceeds max_nodes, which is {scaling.max_nodes}; raise that too"
        raise FieldError("scaling.min_nodes", text)
    names = scaling.yield_to
    if len(",".join(names)) > YIELD_CHARACTERS_MAX or not all(map(_YIELD_NAME.fullmatch, names)):
        text = f"list names of frameworks or roles, of {YIELD_CHARACTERS_MAX} characters in all"
        raise FieldError("scaling.yield_to", text)
    template_of(definition, definition.name, Program(("any",), Size(1, 1)), Size()).build()
    read_constraints(definition.constraints)


def _normalized(value: Any) -> Any:
    """Accept short names, any case in `kind`, durations, a text for a list, and numeric values."""
    if not isinstance(value, dict):
        return value
    value = _with_lists(value, "uris", "constraints")
    if "command" in value:
        raise FieldError("command", "`kind` determines the programs; adjust them in `settings`")
    if ("cpus" in value) != ("mem" in value):
        problem = "cpus and mem define the default profile together; set both"
        raise FieldError("cpus" if "cpus" in value else "mem", problem)
    if "cpus" in value and isinstance(profiles := value.get("profiles", {}), dict):
        value["profiles"] = {"default": {}} | profiles  # The first profile is the default one.
    for name, path in SHORT_NAMES.items():
        move_field(value, name, path)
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
            if isinstance(scaling.get(name), str):
                scaling[name] = read_duration(scaling[name], f"scaling.{name}")
    return value


def _with_lists(section: dict[str, Any], *names: str) -> dict[str, Any]:
    """Return a copy without empty keys, and with the named texts as lists of one item."""
    return {
        name: [each] if name in names and isinstance(each, str) else each
        for name, each in section.items()
        if each is not None
    }
