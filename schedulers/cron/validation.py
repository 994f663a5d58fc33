"""Check the parts of a job's definition that its types do not express."""

import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

import msgspec

from protocol.model.patterns import validate_pattern
from schedulers.cron.job import CONSTRAINTS_MAX, Job
from schedulers.cron.schedules import parse_schedule, parse_zone, seconds_of
from schedulers.cron.spellings import SHORT_NAMES, normalize
from schedulers.cron.tasks import OPERATORS, read_constraint, template_of
from schedulers.field_error import FieldError, find_all_problems
from schedulers.sdk.http import HttpError, convert
from schedulers.sdk.short_names import as_written
from schedulers.sdk.validation import CHARACTERS_MAX

DEFINITION_BYTES_MAX = 64 << 10  # far below the masters' limit for a task's description
# The names of the template's fields in errors: first those of Chronos, and then their additions.
CHRONOS_FIELDS = {
    "image": "container.image",
    "env": "environmentVariables",
    "user": "runAsUser",
    "hostPaths": "container.volumes",
}
ADDED_FIELDS = {"command": "arguments", "uris": "fetch"}
SUBSTITUTES = {"name": "any", "command": "true", "schedule": "R//P1D"}
DEPENDENTS = {"schedule": ("parents",), "cpus": ("limits",), "mem": ("limits",)}
_NAME = re.compile(r"(?!\.+$)[\w.-]+", re.ASCII)


def read_job(value: Any, now: float) -> Job:
    """Convert JSON to a job that is valid, apart from its role and parents. Raises: FieldError."""
    try:
        try:
            job: Job = convert(normalize(value), Job)
        except HttpError as error:
            raise FieldError(error.field, error.message) from None
        _validate(job, now)
    except FieldError as error:
        written = value if isinstance(value, dict) else {}
        raise FieldError(as_written(error.field, written, SHORT_NAMES), error.problem) from None
    return job


def problems_of(value: Any, now: float) -> Iterator[FieldError]:
    """Yield all problems that `read_job` can find."""
    if isinstance(value, dict):
        yield from find_all_problems(value, partial(read_job, now=now), SUBSTITUTES, DEPENDENTS)


def _validate(job: Job, now: float) -> None:
    if not _NAME.fullmatch(job.name):
        raise FieldError("name", "use only letters, digits, '_', '-' and '.'")
    if len(msgspec.json.encode(job)) > DEFINITION_BYTES_MAX:
        sizes = {key: len(str(each)) for key, each in msgspec.to_builtins(job).items()}
        largest = max(sizes, key=sizes.__getitem__)
        raise FieldError(largest, f"the definition exceeds {DEFINITION_BYTES_MAX} bytes")
    _validate_timing(job, now)
    _validate_task(job)
    _validate_placement(job)


def _validate_timing(job: Job, now: float) -> None:
    if bool(job.schedule) == bool(job.parents):
        raise FieldError("schedule", "a job needs either a schedule or parents, but not both")
    if job.schedule_time_zone:
        _parsed("scheduleTimeZone", parse_zone, job.schedule_time_zone)
    if job.schedule:
        _parsed("schedule", parse_schedule, job.schedule, job.schedule_time_zone, now)
    if _parsed("epsilon", seconds_of, job.epsilon) < 1:
        raise FieldError("epsilon", "a run needs at least one second to start")
    _parsed("retryDelay", seconds_of, job.retry_delay)
    _parsed("retryDelayMax", seconds_of, job.retry_delay_max)
    _parsed("lostAfter", seconds_of, job.lost_after)
    if job.concurrent and job.overlap_policy != "allow":
        raise FieldError("overlap", f"{job.overlap} contradicts `concurrent`; remove one of them")


def _validate_task(job: Job) -> None:
    if not job.command.strip() and not (job.container and job.container.image):
        raise FieldError("command", "a job needs a command or a container image")
    if "\0" in job.owner:
        raise FieldError("owner", "it contains a NUL character")
    for each in job.environment_variables:
        if job.env.get(each.name, each.value) != each.value:
            problem = "environmentVariables gives it a different value; remove one of the two"
            raise FieldError(f"env.{each.name}", problem)
    for error in replace(template_of(job), field_names=ADDED_FIELDS).problems():
        # Two fields can fill one part of the template, so find out which one is at fault.
        basic = msgspec.structs.replace(job, arguments=(), fetch=(), env={}, host_paths=())
        replace(template_of(basic), field_names=CHRONOS_FIELDS).build()
        raise error


def _validate_placement(job: Job) -> None:
    for index, given in enumerate(job.constraints):
        field = f"constraints[{index}]"
        _require_printable(field, "".join(given))
        if isinstance(given, str):
            if len(given) > CHARACTERS_MAX:
                raise FieldError(field, f"a constraint has at most {CHARACTERS_MAX} characters")
            _parsed(field, read_constraint, given)
            continue
        attribute, operator, value = given
        if not attribute or not value or operator.upper() not in OPERATORS:
            raise FieldError(field, f"expected [ATTRIBUTE, {'|'.join(OPERATORS)}, VALUE]")
        if operator.upper() != "EQUALS" and (error := validate_pattern(value)):
            raise FieldError(field, f"the pattern is not valid: {error}")
    if sum(len(read_constraint(each)) for each in job.constraints) > CONSTRAINTS_MAX:
        raise FieldError("constraints", f"at most {CONSTRAINTS_MAX} constraints are allowed")


def _require_printable(field: str, text: str) -> None:
    if not text.isprintable():
        raise FieldError(field, "it contains a character that is not printable")


def _parsed(field: str, parse: Callable[..., Any], *arguments: Any) -> Any:
    try:
        return parse(*arguments)
    except ValueError as error:
        raise FieldError(field, str(error)) from None
