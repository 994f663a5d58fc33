"""Translate a task's HealthCheck into a health check, and its CheckInfo into a readiness check."""

from protocol.messages.values import Check, CheckKind, Verdict
from protocol.model.checks import DURATION_MAX_NS, FAILURES_MAX, INTERVAL_MIN_NS
from quorate.gateway.mesos.translation.commands import read_arguments
from quorate.gateway.mesos.translation.containers import read_port
from quorate.gateway.mesos.translation.values import Message, read_seconds

KINDS = {"command": CheckKind.COMMAND, "http": CheckKind.HTTP, "tcp": CheckKind.TCP}
# The agent reports only whether a check passes. These are the failing and the passing results.
RESULTS: dict[str, tuple[str, object, object]] = {
    "COMMAND": ("exit_code", 1, 0),
    "HTTP": ("status_code", 503, 200),
    "TCP": ("succeeded", False, True),
}


def read_checks(task: Message) -> tuple[Check, ...]:
    fields = (name for name in ("health_check", "check") if name in task)
    return tuple(_read_check(task[name], is_readiness=name == "check") for name in fields)


def write_check_status(check_type: str, verdict: Verdict) -> Message:
    field, failing, passing = RESULTS[check_type]
    result = {field: passing if verdict is Verdict.PASSING else failing}
    return {"type": check_type, check_type.lower(): {} if verdict is Verdict.UNKNOWN else result}


def _read_check(info: Message, *, is_readiness: bool) -> Check:
    name = info.get("type", "").lower()
    if name not in KINDS:  # Old frameworks set no type.
        name = next((each for each in KINDS if each in info), "")
    if name not in info:
        raise ValueError("a check needs the field command, http or tcp that its type names")
    probe = info[name]
    command = probe.get("command", {}) if is_readiness else probe

    def duration_ns(field: str, default_s: float) -> int:
        return read_seconds(info.get(field, default_s), DURATION_MAX_NS)

    # In Mesos, a limit of 0 failures never kills the task and a timeout of 0 never expires.
    failures_max = min(info.get("consecutive_failures", 3) or FAILURES_MAX, FAILURES_MAX)
    return Check(
        kind=CheckKind.HTTPS if probe.get("scheme") == "https" else KINDS[name],
        is_readiness=is_readiness,
        command=read_arguments(command) if name == "command" else (),
        port=read_port(probe.get("port", 0)),
        path=probe.get("path", ""),
        delay_ns=duration_ns("delay_seconds", 15),
        interval_ns=max(duration_ns("interval_seconds", 10), INTERVAL_MIN_NS),
        timeout_ns=duration_ns("timeout_seconds", 20) or DURATION_MAX_NS,
        grace_ns=0 if is_readiness else duration_ns("grace_period_seconds", 10),
        failures_max=0 if is_readiness else failures_max,
    )
