"""Read resources from Mesos' JSON forms: a list of `Resource` objects, or an object by name."""

from decimal import Decimal
from typing import Any

from protocol.parsing.documents import parse_json
from protocol.parsing.numbers import show

EXAMPLE = '[{"name": "cpus", "type": "SCALAR", "scalar": {"value": 4}}]'
_TYPES = ("scalar", "ranges", "set")
_KEYS = {"name", "type", "role", "reservations", *_TYPES}


def read_entries(text: str) -> list[tuple[str, str, str]]:
    """Return each resource's name, its value in the text form, and its role. Raises: ValueError."""
    try:
        document = parse_json(text, parse_float=Decimal)
    except ValueError as error:
        raise ValueError(f"resources: {error}") from None
    try:
        if isinstance(document, dict):
            return [(name, _read_scalar(value), "") for name, value in document.items()]
        return [_read_resource(each) for each in document]
    except (AttributeError, KeyError, TypeError):
        raise ValueError(f"resources {show(text)}: expected JSON of the form {EXAMPLE}") from None


def _read_resource(resource: Any) -> tuple[str, str, str]:
    name = _text(resource["name"])
    if unknown := sorted(resource.keys() - _KEYS):
        raise ValueError(
            f"resource {show(name)}: the field {show(unknown[0])} is not supported; remove it"
        )
    kinds = [kind for kind in _TYPES if kind in resource]
    if len(kinds) != 1 or resource.get("type", kinds[0]).lower() != kinds[0]:
        raise TypeError(kinds)
    content = resource[kinds[0]]
    if kinds[0] == "scalar":
        value = _read_scalar(content)
    elif kinds[0] == "ranges":
        spans = (f"{_number(each['begin'])}-{_number(each['end'])}" for each in content["range"])
        value = f"[{','.join(spans)}]"
    elif isinstance(content["item"], list) and not any("," in each for each in content["item"]):
        value = f"{{{','.join(content['item'])}}}"
    else:
        raise TypeError(content)
    roles = [
        resource.get("role", "*"),
        *(each["role"] for each in resource.get("reservations", ())),
    ]
    return name, value, _text(roles[-1])  # The last reservation is the most refined one.


def _read_scalar(value: Any) -> str:
    return _number(value["value"] if isinstance(value, dict) else value)


def _number(value: Any) -> str:
    if isinstance(value, Decimal):
        # A huge exponent stays in scientific notation, which the value's parser refuses.
        return f"{value:f}" if abs(value.adjusted()) < 32 else str(value)
    return str(value) if type(value) is int else _text(value).strip()


def _text(value: Any) -> str:
    if not isinstance(value, str):
        raise TypeError(value)
    return value
