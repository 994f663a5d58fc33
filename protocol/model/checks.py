"""Validate a task's health and readiness checks."""

from protocol.messages.values import Check, CheckKind, TaskDescription
from protocol.model.bounds import SECOND_NS
from protocol.model.reasons import Reason
from protocol.support.decision import Refused

CHECKS_MAX = 8  # Per task.
PATH_CHARACTERS_MAX = 1024
INTERVAL_MIN_NS = SECOND_NS // 10
DURATION_MAX_NS = 86_400 * SECOND_NS
FAILURES_MAX = 1000


def check_checks(description: TaskDescription) -> Refused | None:
    """Validate the task's health and readiness checks."""
    if len(description.checks) > CHECKS_MAX:
        text = f"{len(description.checks)} checks in one task, at most {CHECKS_MAX} are allowed"
        return Refused(Reason.TOO_MANY, text)
    for check in description.checks:
        if error := _validate_check(description, check):
            text = f"a check of task {description.task_id}: {error}"
            return Refused(Reason.BAD_DESCRIPTION, text)
    return None


def _validate_check(description: TaskDescription, check: Check) -> str:
    if check.kind is CheckKind.UNKNOWN:
        return "the kind is missing: use command, http, https or tcp"
    if check.kind is CheckKind.COMMAND:
        if not check.command or not check.command[0] or "\0" in "".join(check.command):
            return "the command is empty or contains a NUL character"
    elif check.command:
        return f"{check.kind.name.lower()} checks cannot have a command"
    elif not check.port and not description.resources.ranges.get("ports"):
        return "no port is specified, and the task has no ports"
    if check.path and (not check.path.startswith("/") or not _is_valid_path(check.path)):
        return f"path {check.path[:80]!r} is not a valid HTTP path"
    if check.failures_max > FAILURES_MAX:
        return f"{check.failures_max} failures, at most {FAILURES_MAX} are allowed"
    if 0 < check.interval_ns < INTERVAL_MIN_NS:
        every_s, least_s = (each / SECOND_NS for each in (check.interval_ns, INTERVAL_MIN_NS))
        return f"the interval of {every_s:g} s is below the minimum of {least_s:g} s"
    times = (check.delay_ns, check.interval_ns, check.timeout_ns, check.grace_ns)
    if not all(0 <= each <= DURATION_MAX_NS for each in times):
        return "its durations must be between 0 s and 1 day"
    return ""


def _is_valid_path(path: str) -> bool:
    is_short = len(path) <= PATH_CHARACTERS_MAX
    return is_short and path.isascii() and path.isprintable() and " " not in path
