"""Check the parts of a job's definition that its types do not express."""

import re
from collections.abc import Callable, Sequence
from typing import Any

import msgspec

from protocol.model.container_validation import validate_container
from protocol.model.patterns import validate_pattern
from protocol.model.task_permissions import validate_isolation
from schedulers.cron.job import Job
from schedulers.cron.schedules import parse_schedule, parse_zone, seconds_of
from schedulers.cron.tasks import OPERATORS, make_container

DEFINITION_BYTES_MAX = 64 << 10  # far below the masters' limit for a task's description
# Chronos lists these with a job, so its clients send them back.
COUNTERS = ("successCount", "errorCount", "errorsSinceLastSuccess", "lastSuccess", "lastError")
UNSUPPORTED = ("executor", "executorFlags", "taskInfoData", "async")
UNSUPPORTED_IN_CONTAINER = ("parameters", "networkInfos", "networkName")
NUMBERS = ("cpus", "mem", "disk", "retries", "maxCompletionTime")  # Chronos accepts them as text
_NAME = re.compile(r"(?!\.+$)[\w.-]+", re.ASCII)
_NUMBER = re.compile(r"\d{1,15}(\.\d{1,15})?", re.ASCII)


class InvalidJob(Exception):
    """A definition is not valid. `field` is its path in the job's JSON."""

    def __init__(self, field: str, message: str, job: str = "") -> None:
        super().__init__(f"{field}: {message}")
        self.field, self.message, self.job = field, message, job


def normalize(value: Any) -> Any:
    """Rewrite the other spellings that Chronos accepts in a job's JSON. Raises: InvalidJob."""
    if not isinstance(value, dict):
        return value
    fields = _supported(value, UNSUPPORTED, "")
    for name in COUNTERS:
        fields.pop(name, None)
    for name in NUMBERS:
        if isinstance(text := fields.get(name), str) and _NUMBER.fullmatch(text):
            fields[name] = float(text) if "." in text else int(text)
    if isinstance(fields.get("container"), dict):
        container = _supported(fields["container"], UNSUPPORTED_IN_CONTAINER, "container.")
        for name in ("type", "network"):
            if isinstance(container.get(name), str):
                container[name] = container[name].upper()
        fields["container"] = container
    return fields


def validate(job: Job, roles: Sequence[str], now: float) -> None:
    """Check one job, apart from the existence of its parents. Raises: InvalidJob."""
    if not _NAME.fullmatch(job.name):
        raise InvalidJob("name", "use only letters, digits, '_', '-' and '.'")
    if len(msgspec.json.encode(job)) > DEFINITION_BYTES_MAX:
        sizes = {key: len(str(each)) for key, each in msgspec.to_builtins(job).items()}
        largest = max(sizes, key=sizes.__getitem__)
        raise InvalidJob(largest, f"the definition exceeds {DEFINITION_BYTES_MAX} bytes")
    if job.role and job.role not in roles:
        raise InvalidJob("role", f"the scheduler has only the roles {', '.join(roles)}")
    _validate_timing(job, now)
    _validate_command(job)
    _validate_downloads(job)
    _validate_placement(job)


def _supported(fields: dict[str, Any], unsupported: Sequence[str], prefix: str) -> dict[str, Any]:
    for name in unsupported:
        if fields.get(name):
            raise InvalidJob(prefix + name, "this feature of Chronos is not supported; remove it")
    return {
        key: each for key, each in fields.items() if each is not None and key not in unsupported
    }


def _validate_timing(job: Job, now: float) -> None:
    if bool(job.schedule) == bool(job.parents):
        raise InvalidJob("schedule", "a job needs either a schedule or parents, but not both")
    if job.schedule_time_zone:
        _parsed("scheduleTimeZone", parse_zone, job.schedule_time_zone)
    if job.schedule:
        _parsed("schedule", parse_schedule, job.schedule, job.schedule_time_zone, now)
    if _parsed("epsilon", seconds_of, job.epsilon) < 1:
        raise InvalidJob("epsilon", "a run needs at least PT1S to start")
    _parsed("retryDelay", seconds_of, job.retry_delay)
    _parsed("retryDelayMax", seconds_of, job.retry_delay_max)
    _parsed("lostAfter", seconds_of, job.lost_after)
    if job.concurrent and job.overlap_policy != "allow":
        raise InvalidJob("overlap", f"{job.overlap} contradicts `concurrent`; remove one of them")


def _validate_command(job: Job) -> None:
    has_image = job.container is not None and job.container.image
    if not job.command.strip() and not has_image:
        raise InvalidJob("command", "a job needs a command or a container image")
    texts = {"command": job.command, "owner": job.owner}
    texts |= {f"arguments[{index}]": each for index, each in enumerate(job.arguments)}
    for index, variable in enumerate(job.environment_variables):
        field = f"environmentVariables[{index}]"
        if not variable.name or "=" in variable.name:
            raise InvalidJob(f"{field}.name", "a name is not empty and contains no '='")
        texts |= {f"{field}.name": variable.name, f"{field}.value": variable.value}
    for field, text in texts.items():
        if "\0" in text:
            raise InvalidJob(field, "it contains a NUL character")
    _require_printable("runAsUser", job.run_as_user)
    container = make_container(job)
    if error := validate_container(container):
        raise InvalidJob("container.image", error)
    if error := validate_isolation(container.isolation):
        raise InvalidJob("container.volumes", error)


def _validate_downloads(job: Job) -> None:
    for index, uri in enumerate(job.uris):
        if not 0 < len(uri) <= 4096 or not uri.isprintable():
            raise InvalidJob(f"uris[{index}]", "a URI has 1 to 4096 printable characters")
    for index, fetch in enumerate(job.fetch):
        _require_printable(f"fetch[{index}].uri", fetch.uri)
        name = fetch.dest_path
        if "/" in name or name in (".", "..") or not name.isprintable() or len(name.encode()) > 255:
            raise InvalidJob(f"fetch[{index}].destPath", "expected a file name without a directory")


def _validate_placement(job: Job) -> None:
    for index, (attribute, operator, value) in enumerate(job.constraints):
        field = f"constraints[{index}]"
        _require_printable(field, attribute + value)
        if not attribute or not value or operator.upper() not in OPERATORS:
            raise InvalidJob(field, f"expected [ATTRIBUTE, {'|'.join(OPERATORS)}, VALUE]")
        if operator.upper() != "EQUALS" and (error := validate_pattern(value)):
            raise InvalidJob(field, f"the pattern is not valid: {error}")


def _require_printable(field: str, text: str) -> None:
    if not text.isprintable():
        raise InvalidJob(field, "it contains a character that is not printable")


def _parsed(field: str, parse: Callable[..., Any], *arguments: Any) -> Any:
    try:
        return parse(*arguments)
    except ValueError as error:
        raise InvalidJob(field, str(error)) from None
