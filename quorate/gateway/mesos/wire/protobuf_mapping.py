"""Convert between the binary protobuf encoding and the canonical form of a Mesos message."""

import base64
import functools
from typing import Any

from google.protobuf.message import DecodeError

from quorate.gateway.mesos.wire.json_mapping import InvalidMessage, check_depth
from quorate.gateway.mesos.wire.schema import Field, Message, message_type, protobuf_class


def parse(body: bytes, type_name: str) -> Message:
    """Raises: InvalidMessage."""
    try:
        parsed = protobuf_class(type_name).FromString(body)
    except DecodeError:
        raise InvalidMessage("the protobuf encoding is corrupt or nested too deeply") from None
    if not parsed.IsInitialized():
        raise InvalidMessage("this field is required", parsed.FindInitializationErrors()[0])
    return _to_dict(parsed, type_name, 1)


def serialize(message: Message, type_name: str) -> bytes:
    """Raises: ValueError, TypeError or EncodeError if the message does not fit the schema."""
    # The constructor accepts nested dicts and enum names, so only bytes need a conversion.
    encoded: bytes = protobuf_class(type_name)(
        **_with_bytes(message, type_name)
    ).SerializeToString()
    return encoded


def _to_dict(parsed: Any, type_name: str, depth: int) -> Message:
    check_depth(depth)
    fields, message = message_type(type_name).fields, Message()
    for descriptor, value in parsed.ListFields():
        name = descriptor.name
        field = fields[name]
        try:
            if field.is_repeated:
                message[name] = [_to_json(each, field, depth) for each in value]
            elif field.is_map:
                message[name] = {_text(key): _to_json(value[key], field, depth) for key in value}
            else:
                message[name] = _to_json(value, field, depth)
        except InvalidMessage as error:
            error.path.insert(0, name)
            raise
    return message


def _to_json(value: Any, field: Field, depth: int) -> Any:
    match field.kind:
        case "message":
            return _to_dict(value, field.type_name, depth + 1)
        case "string":
            return _text(value)
        case "enum":
            return field.enum_names[value]
        case "bytes":
            return base64.b64encode(value).decode()
    return value


def _text(value: str | bytes) -> str:
    if isinstance(value, bytes):  # The library returns invalid text as bytes.
        raise InvalidMessage("expected text in UTF-8")
    return value


def _with_bytes(message: Message, type_name: str) -> Message:
    converted = dict(message)
    for name, field in _fields_with_bytes(type_name).items():
        if (value := message.get(name)) is None:
            continue
        if field.is_repeated:
            converted[name] = [_from_json(each, field) for each in value]
        elif field.is_map:
            converted[name] = {key: _from_json(each, field) for key, each in value.items()}
        else:
            converted[name] = _from_json(value, field)
    return converted


def _from_json(value: Any, field: Field) -> Any:
    return base64.b64decode(value) if field.kind == "bytes" else _with_bytes(value, field.type_name)


@functools.cache
def _fields_with_bytes(type_name: str) -> dict[str, Field]:
    fields = message_type(type_name).fields
    return {name: field for name, field in fields.items() if _holds_bytes(field, set())}


def _holds_bytes(field: Field, visited: set[str]) -> bool:
    if field.kind != "message" or field.type_name in visited:
        return field.kind == "bytes"
    visited.add(field.type_name)
    return any(
        _holds_bytes(each, visited) for each in message_type(field.type_name).fields.values()
    )
