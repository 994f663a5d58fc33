"""Hide the parts of a definition that often hold secrets, as the masters do for tasks."""

from collections.abc import Sequence
from typing import Any

from protocol.model.uris import redact_secrets

HIDDEN = "[hidden]"
VARIABLE_KEYS = ("env", "environment", "environmentVariables")
ADDRESS_KEYS = ("uri", "uris", "image")


def redact(value: Any, is_address: bool = False) -> Any:
    """Return a JSON value without the values of variables, file content and credentials in URIs."""
    if isinstance(value, dict):
        return {
            key: _hide_variables(part)
            if key in VARIABLE_KEYS
            else _hide_content(part)
            if key == "files" and isinstance(part, list | tuple)
            else redact(part, is_address or key in ADDRESS_KEYS)
            for key, part in value.items()
        }
    if isinstance(value, list | tuple):
        return [redact(each, is_address) for each in value]
    return redact_secrets(value) if is_address and isinstance(value, str) else value


def _hide_content(files: Sequence[Any]) -> list[Any]:
    """Hide the digest too, because it would confirm a guess of the content."""
    return [
        {key: HIDDEN if key in ("content", "digest") else part for key, part in each.items()}
        if isinstance(each, dict)
        else each
        for each in files
    ]


def _hide_variables(variables: Any) -> Any:
    if isinstance(variables, dict):
        return dict.fromkeys(variables, HIDDEN)
    if isinstance(variables, list | tuple):
        return [each | {"value": HIDDEN} for each in variables]
    return variables  # A label may have the same name.
