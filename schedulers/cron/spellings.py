"""Rewrite the other spellings of Chronos and the shared short names into a job's own fields."""

import re
from collections.abc import Sequence
from typing import Any

from schedulers.field_error import FieldError
from schedulers.sdk.short_names import move_field, read_duration, set_field

# Chronos lists these with a job, so its clients send them back.
COUNTERS = ("successCount", "errorCount", "errorsSinceLastSuccess", "lastSuccess", "lastError")
UNSUPPORTED = ("executor", "executorFlags", "taskInfoData", "async")
UNSUPPORTED_IN_CONTAINER = ("parameters", "networkInfos", "networkName")
NUMBERS = ("cpus", "mem", "disk", "retries", "maxCompletionTime")  # Chronos accepts them as text
DURATIONS = ("epsilon", "retryDelay", "retryDelayMax", "lostAfter")  # stored in ISO 8601
SHORT_NAMES = {"image": "container.image", "user": "runAsUser"}
_NUMBER = re.compile(r"\d{1,15}(\.\d{1,15})?", re.ASCII)


def normalize(value: Any) -> Any:
    """Return a job's JSON in the form that is stored. Raises: FieldError."""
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
    for name, path in SHORT_NAMES.items():
        move_field(fields, name, path)
    _normalize_durations(fields)
    if isinstance(words := fields.get("command"), list):
        _split_command(fields, words)
    return fields


def _supported(fields: dict[str, Any], unsupported: Sequence[str], prefix: str) -> dict[str, Any]:
    for name in unsupported:
        if fields.get(name):
            raise FieldError(prefix + name, "this feature of Chronos is not supported; remove it")
    return {
        key: each for key, each in fields.items() if each is not None and key not in unsupported
    }


def _normalize_durations(fields: dict[str, Any]) -> None:
    for name in DURATIONS:
        given = fields.get(name)
        if isinstance(given, str | int | float) and str(given)[:1].isdigit():
            seconds = f"{read_duration(str(given), name):.3f}".rstrip("0").rstrip(".")
            fields[name] = f"PT{seconds}S"
    if isinstance(text := fields.get("maxCompletionTime"), str):
        fields["maxCompletionTime"] = read_duration(text, "maxCompletionTime")


def _split_command(fields: dict[str, Any], words: list[Any]) -> None:
    """A list is a program and its arguments, and runs without a shell."""
    if fields.get("shell") is True:
        raise FieldError("command", "a list runs without a shell; write a text, or remove `shell`")
    set_field(fields, "command", "arguments", words[1:])
    fields |= {"command": words[0] if words else "", "shell": False}
