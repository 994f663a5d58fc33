"""Hide the parts of a definition that often hold secrets, as the masters do for tasks."""

from typing import Any

from protocol.model.uris import redact_secrets

HIDDEN = "[hidden]"
VARIABLE_KEYS = ("env", "environment", "environmentVariables")
ADDRESS_KEYS = ("uri", "uris", "image")


def redact(value: Any, is_address: bool = False) -> Any:
    """Return a JSON value without the values of variables and the credentials in URIs."""
    if isinstance(value, dict):
        return {
            key: _hide_variables(part)
            if key in VARIABLE_KEYS
            else redact(part, is_address or key in ADDRESS_KEYS)
            for key, part in value.items()
        }
    if isinstance(value, list | tuple):
        return [redact(each, is_address) for each in value]
    return redact_secrets(value) if is_address and isinstance(value, str) else value


def _hide_variables(variables: Any) -> Any:
    if isinstance(variables, dict):
        return dict.fromkeys(variables, HIDDEN)
    if isinstance(variables, list | tuple):
        return [each | {"value": HIDDEN} for each in variables]
    return variables  # A label may have the same name.
