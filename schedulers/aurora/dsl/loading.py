"""Select a job in an `.aurora` file, fill in its templates, and convert it to a valid `Job`."""

import re
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pystachio import Empty, MustacheParser, Ref
from pystachio.choice import ChoiceContainer
from pystachio.composite import Structural
from pystachio.container import ListContainer, MapContainer

from schedulers.aurora.definition import Job
from schedulers.aurora.dsl import schema
from schedulers.aurora.dsl.evaluation import ConfigError, Evaluation, Origin
from schedulers.aurora.dsl.normalization import normalize
from schedulers.aurora.templates import LATE_REFERENCE
from schedulers.aurora.validation import read_job
from schedulers.field_error import FieldError

KEY_FIELDS = ("cluster", "role", "environment", "name")
ALIASES = {"mesos.role": "{{role}}", "mesos.cluster": "{{cluster}}", "thermos.user": "{{role}}"}
UNUSED_FIELDS = ("task.name", "task_links")  # Their templates need no values.
TEMPLATE_ERRORS = (
    MustacheParser.Error,
    Ref.InvalidRefError,
    ValueError,
    TypeError,
    OverflowError,
    RecursionError,
)
_IMAGE = re.compile(r"\{\{docker\.image\[([^\]]+)\]\[([^\]]+)\]\}\}")
_LATE_FIELD = re.compile(r".*\.(cmdline|shell_command|endpoint|expected_response)|container.*value")
_LAST_PART = re.compile(r"(\.[^.\[]*|\[[^.\[]*|^[^.\[]*)$")


@dataclass(frozen=True, slots=True)
class LoadedJob:
    """A valid job, the lines of its fields by path, and notes about fields that have no effect."""

    job: Job
    origins: dict[str, Origin]
    warnings: list[str]


def load_job(path: str, key: str, bindings: Mapping[str, str] | None = None) -> LoadedJob:
    """Evaluate a file, and return its job with this key. Raises: ConfigError."""
    evaluation = Evaluation(path)
    origin = evaluation.assignments.get("jobs", Origin(path))
    job = _select(evaluation, origin, key, bindings or {})
    converter = _Converter(evaluation, evaluation.origin_of(job) or origin)
    try:
        value = converter.convert(_bind(job, bindings or {}), (), "")
        warnings = normalize(value)
        valid = read_job(value, time.time())
    except FieldError as error:
        raise ConfigError(locate(converter.origins, error.field), str(error)) from None
    notes = [str(ConfigError(locate(converter.origins, w.field), str(w))) for w in warnings]
    return LoadedJob(valid, converter.origins, notes)


def locate(origins: Mapping[str, Origin], field: str) -> Origin:
    """Return the line of a field, or else that of the nearest enclosing field."""
    while field not in origins:
        field = _LAST_PART.sub("", field, count=1)
    return origins[field]


def _bind(job: Any, bindings: Mapping[str, str]) -> Any:
    return job.bind(
        {Ref.from_address(name): text for name, text in (ALIASES | dict(bindings)).items()}
    )


def _select(evaluation: Evaluation, origin: Origin, key: str, bindings: Mapping[str, str]) -> Any:
    jobs = evaluation.names.get("jobs")
    if not isinstance(jobs, Sequence) or isinstance(jobs, str) or not jobs:
        raise ConfigError(origin, "jobs: expected a list of jobs, as in `jobs = [Service(...)]`")
    keys = []
    for index, job in enumerate(jobs):
        if not isinstance(job, schema.Job):
            problem = f"expected a Job or a Service, but got a {type(job).__name__}"
            raise ConfigError(origin, f"jobs[{index}]: {problem}")
        keys.append([_key_part(_bind(job, bindings), name) for name in KEY_FIELDS])
    matches = [job for job, parts in zip(jobs, keys, strict=True) if "/".join(parts) == key]
    if len(matches) > 1:
        raise ConfigError(origin, f"jobs: {len(matches)} jobs have the key {key}; rename one")
    # A job whose key is incomplete is selected too, so that the error names the field at fault.
    matches += [
        job
        for job, parts in zip(jobs, keys, strict=True)
        if all(part in ("?", wanted) for part, wanted in zip(parts, key.split("/"), strict=True))
    ]
    if not matches:
        listed = ", ".join("/".join(each) for each in keys[:20])
        raise ConfigError(origin, f"jobs: no job has the key {key}; the file has {listed}")
    return matches[0]


def _key_part(job: Any, name: str) -> str:
    try:
        value = getattr(job, name)()
    except TEMPLATE_ERRORS:
        return "?"
    return "?" if value is Empty or "{{" in str(value.get()) else str(value.get())


class _Converter:
    """Converts pystachio values to JSON values, and notes the line of each path."""

    def __init__(self, evaluation: Evaluation, origin: Origin) -> None:
        self.origins = {"": origin}
        self._evaluation = evaluation

    def convert(self, value: Any, scopes: tuple[Any, ...], path: str) -> Any:
        if origin := self._evaluation.origin_of(value):
            self.origins[path] = origin
        scoped = value.in_scope(*scopes)
        if isinstance(value, Structural):
            inner = scoped.scopes()
            fields = {name: f"{path}.{name}".lstrip(".") for name in value.TYPEMAP}
            return {
                name: self.convert(each, inner, fields[name])
                for name, each in value._schema_data.items()
                if each is not Empty and fields[name] not in UNUSED_FIELDS
            }
        if isinstance(value, ListContainer):
            listed = enumerate(value._values)
            return [self.convert(each, scoped.scopes(), f"{path}[{n}]") for n, each in listed]
        if isinstance(value, MapContainer):
            keys = [self.convert(name, scoped.scopes(), path) for name, _ in value._map]
            return {
                name: self.convert(each, scoped.scopes(), f"{path}.{name}")
                for name, (_, each) in zip(keys, value._map, strict=True)
            }
        if isinstance(value, ChoiceContainer):
            return self._convert_choice(scoped, path)
        return _convert_simple(scoped, path)

    def _convert_choice(self, choice: Any, path: str) -> Any:
        chosen = choice._value
        if isinstance(chosen, str | Mapping):
            try:
                chosen = choice.unwrap()
            except (*TEMPLATE_ERRORS, AttributeError):
                chosen = None
        if not any(isinstance(chosen, each) for each in choice.CHOICES):
            names = ", ".join(each.__name__ for each in choice.CHOICES)
            raise FieldError(path, f"expected one of {names}")
        return {"kind": type(chosen).__name__} | self.convert(chosen, choice.scopes(), path)


def _convert_simple(value: Any, path: str) -> Any:
    if value._value is None:
        raise FieldError(path, "None is not a value; leave the field out")
    if path.endswith(".image") and (image := _IMAGE.fullmatch(str(value._value))):
        return f"{image[1]}:{image[2]}"
    try:
        result, unbound = value.interpolate()
        str(result.get()).encode()  # JSON cannot hold a lone surrogate.
    except TEMPLATE_ERRORS as error:
        problem = str(error)[:200]
        raise FieldError(path, problem[:1].lower() + problem[1:]) from None
    for address in sorted(each.address() for each in unbound):
        if not LATE_REFERENCE.fullmatch(address):
            raise FieldError(
                path,
                f"{{{{{address}}}}} has no value; set it with bind() or --bind {address}=VALUE",
            )
        if not _LATE_FIELD.fullmatch(path):
            raise FieldError(path, f"{{{{{address}}}}} is known only when an instance starts")
    return result.get()
