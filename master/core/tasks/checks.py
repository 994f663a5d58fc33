"""Checks of tasks: what a framework may have its tasks asked."""

from master.core.reasons import Reason
from protocol.messages.values import Check, CheckKind, TaskDescription
from protocol.support.decision import Refused

CHECKS_MAX = 8  # of one task
PATH_CHARACTERS_MAX = 1024
SECOND_NS = 1_000_000_000
INTERVAL_MIN_NS = SECOND_NS // 10
DURATION_MAX_NS = 86_400 * SECOND_NS
FAILURES_MAX = 1000
NETWORKED = (CheckKind.HTTP, CheckKind.HTTPS, CheckKind.TCP)


def check_checks(description: TaskDescription) -> Refused | None:
    """Refuse what an agent could not ask."""
    if len(description.checks) > CHECKS_MAX:
        text = f"{len(description.checks)} checks of one task, at most {CHECKS_MAX} are allowed"
        return Refused(Reason.TOO_MANY, text)
    for check in description.checks:
        if fault := _fault_of(description, check):
            text = f"a check of task {description.task_id}: {fault}"
            return Refused(Reason.BAD_DESCRIPTION, text)
    return None


def _fault_of(description: TaskDescription, check: Check) -> str:
    if check.kind is CheckKind.UNKNOWN:
        return "it names no kind: command, http, https or tcp"
    if check.kind is CheckKind.COMMAND:
        if not check.command or not check.command[0] or "\0" in "".join(check.command):
            return "it has no command that could be run"
    elif check.command:
        return f"{check.kind.name.lower()} takes no command"
    elif not check.port and not description.resources.ranges.get("ports"):
        return "it names no port, and the task is given none"
    if check.path and (not check.path.startswith("/") or not _is_sendable(check.path)):
        return f"path {check.path[:80]!r} is none that can be asked for"
    if check.failures_max > FAILURES_MAX:
        return f"{check.failures_max} failures, at most {FAILURES_MAX} are allowed"
    if 0 < check.interval_ns < INTERVAL_MIN_NS:
        every_s, least_s = (each / SECOND_NS for each in (check.interval_ns, INTERVAL_MIN_NS))
        return f"every {every_s:g} s is too often, it may be asked every {least_s:g} s"
    times = (check.delay_ns, check.interval_ns, check.timeout_ns, check.grace_ns)
    if not all(0 <= each <= DURATION_MAX_NS for each in times):
        return "its times must be 0 s to a day"
    return ""


def _is_sendable(path: str) -> bool:
    is_short = len(path) <= PATH_CHARACTERS_MAX
    return is_short and path.isascii() and path.isprintable() and " " not in path
