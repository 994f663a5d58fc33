"""The `QUORATE_*` labels, which hold the settings that Marathon's schema has no field for."""

import math
from dataclasses import dataclass
from typing import Any

from schedulers.sdk import UpdatePolicy
from schedulers.services.definitions.common import Labels, UpgradeStrategy
from schedulers.services.errors import Invalid

PREFIX = "QUORATE_"
NUMBER_MAX = 10**7
# Without a check, an instance that exits right after its start would otherwise count as available.
UNCHECKED_MIN_READY_S = 1.0
# Load balancers need a moment to stop sending requests to an instance that is about to be killed.
CHECKED_STOP_DELAY_S = 2.0


@dataclass(frozen=True, slots=True)
class Extensions:
    """The values of the labels. A label's name is the prefix and a field's name in upper case."""

    canaries: int = 0
    batch_size: int = 0
    max_failures: int | None = 3
    deadline_seconds: float | None = None
    min_ready_seconds: float | None = None
    stop_delay_seconds: float | None = None
    rollback: bool = True

    def policy(self, upgrade: UpgradeStrategy, *, has_checks: bool) -> UpdatePolicy:
        """Return the replica set's policy. It never rolls back, since the deployment does that."""
        default_s = 0.0 if has_checks else UNCHECKED_MIN_READY_S
        return UpdatePolicy(
            min_available=upgrade.minimum_health_capacity,
            max_surge=upgrade.maximum_over_capacity,
            batch_size=self.batch_size,
            canaries=self.canaries,
            min_ready_s=default_s if self.min_ready_seconds is None else self.min_ready_seconds,
            max_failures=self.max_failures,
            deadline_s=self.deadline_seconds or None,
            rollback=False,
        )

    def stop_delay_s(self, *, has_checks: bool) -> float:
        """Return the time between an instance's removal from discovery and its kill signal."""
        default_s = CHECKED_STOP_DELAY_S if has_checks else 0.0
        return default_s if self.stop_delay_seconds is None else self.stop_delay_seconds


def _count(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 8):
        raise ValueError("a whole number")
    return int(text)


def _limit(text: str) -> int | None:
    try:
        return None if text == "unlimited" else _count(text)
    except ValueError:
        raise ValueError("a whole number or unlimited") from None


def _seconds(text: str) -> float:
    try:
        seconds = float(text)
    except ValueError:
        seconds = math.nan
    if not 0 <= seconds <= NUMBER_MAX:
        raise ValueError("a number of seconds")
    return seconds


def _flag(text: str) -> bool:
    if text.lower() not in ("true", "false"):
        raise ValueError("true or false")
    return text.lower() == "true"


PARSERS = {
    "QUORATE_CANARIES": _count,
    "QUORATE_BATCH_SIZE": _count,
    "QUORATE_MAX_FAILURES": _limit,
    "QUORATE_DEADLINE_SECONDS": _seconds,
    "QUORATE_MIN_READY_SECONDS": _seconds,
    "QUORATE_STOP_DELAY_SECONDS": _seconds,
    "QUORATE_ROLLBACK": _flag,
}


def check_labels(labels: Labels, path: str) -> dict[str, str]:
    """Return the labels of the object at `path` if all values are strings. Raises: Invalid."""
    for name, value in labels.items():
        if not isinstance(value, str):
            raise Invalid(
                f"{path}/labels/{name[:80]}", "expected a string; put the value in quotes"
            )
    return labels


def read_extensions(labels: Labels) -> Extensions:
    """Return the settings in the labels of an app or pod. Raises: Invalid."""
    values: dict[str, Any] = {}
    for name, text in check_labels(labels, "").items():
        if not name.startswith(PREFIX):
            continue
        if name not in PARSERS:
            reason = f"unknown label with the prefix {PREFIX}; use one of {', '.join(PARSERS)}"
            raise Invalid(f"/labels/{name[:80]}", reason)
        try:
            values[name.removeprefix(PREFIX).lower()] = PARSERS[name](text)
        except ValueError as error:
            raise Invalid(f"/labels/{name}", f"expected {error}, got {text[:40]!r}") from None
    return Extensions(**values)
