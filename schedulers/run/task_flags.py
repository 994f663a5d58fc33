"""Checks as the command line writes them: `tcp`, `http:8080/health`, `command:test -f ready`."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from protocol.messages.values import Check, CheckKind

FORM = re.compile(r"(http|https|tcp)(?::(\d{0,5})(/.*)?)?")


@dataclass(frozen=True, slots=True)
class Pace:
    """When to ask, in seconds, and how often in vain; 0: as agents do."""

    delay_s: float = 0
    interval_s: float = 0
    timeout_s: float = 0
    grace_s: float = 0
    failures_max: int = 0


AS_AGENTS_DO = Pace()


def parse_checks(health: Sequence[str], readiness: Sequence[str], pace: Pace) -> tuple[Check, ...]:
    """Return what is asked by all of these texts. Raises: ValueError."""
    return (
        *(_paced(_parse(text), pace, is_readiness=False) for text in health),
        *(_paced(_parse(text), pace, is_readiness=True) for text in readiness),
    )


def _paced(check: Check, pace: Pace, *, is_readiness: bool) -> Check:
    return replace(
        check,
        is_readiness=is_readiness,
        delay_ns=int(pace.delay_s * 1e9),
        interval_ns=int(pace.interval_s * 1e9),
        timeout_ns=int(pace.timeout_s * 1e9),
        grace_ns=int(pace.grace_s * 1e9),
        failures_max=0 if is_readiness else pace.failures_max,
    )


def _parse(text: str) -> Check:
    kind, _, command = text.partition(":")
    if kind == "command" and command.strip():
        return Check(CheckKind.COMMAND, command=("/bin/sh", "-c", command))
    found = FORM.fullmatch(text)
    port = int(found[2] or 0) if found else 0
    if not found or port > 65_535 or (found[2] == "0") or (found[1] == "tcp" and found[3]):
        raise ValueError(
            f"check {text!r} is none of tcp:PORT, http:PORT/PATH, https:PORT/PATH and "
            "command:COMMAND; without a port it is the task's first"
        )
    return Check(CheckKind[found[1].upper()], port=port, path=found[3] or "")
