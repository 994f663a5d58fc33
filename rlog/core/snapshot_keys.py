"""Rejects a snapshot with a key that the state records do not declare.

msgspec skips unknown keys when it decodes a dataclass, so a renamed field would silently lose its
data. Three kinds of unknown key are harmless and are accepted:

- Any key below the top-level `soft`, which is always written empty and holds no durable state.
- A key that an older format wrote and that the record's class lists in `RETIRED_KEYS`.
- A key that a newer release added, while its value is still empty (zero, false, None, an empty
  string or list, or a record of such values). Older members read such snapshots during a rolling
  upgrade. A new field must have an empty default, and any other value needs a new log version.

An added key differs from a renamed one in that its record still has every known key.
"""

from collections.abc import Iterator
from functools import cache
from typing import Any

import msgspec
from msgspec import inspect

from protocol.errors import NewerLog

SOFT = "soft"
# The strict types of values without records. Raw skips a value; Any is faster for a small one.
_UNCHECKED = (msgspec.Raw, Any)


def check_keys(content: bytes | memoryview, state_type: type) -> None:
    """Check the keys of `content`, the msgpack encoding of the dataclass `state_type`.

    Raises: NewerLog for an unknown key; msgspec.DecodeError if `content` is not msgpack.
    """
    try:
        _strict_decoder(state_type).decode(content)
    except msgspec.ValidationError:
        # This walk is much slower than the decoder, so it runs only when that has objected.
        plain = msgspec.msgpack.decode(content)
        for path in _find_unknown_keys(plain, _describe(state_type), ""):
            raise NewerLog(
                f"the snapshot has the unknown key `{path}`, and loading it would lose that data; "
                "leave the data as it is and start the Quorate version that wrote it, "
                "or a newer one"
            ) from None


@cache
def _describe(state_type: type) -> inspect.DataclassType:
    """Return the description of a state's type, in which `soft` accepts any value."""
    described = inspect.type_info(state_type)
    assert isinstance(described, inspect.DataclassType)
    fields = tuple(
        msgspec.structs.replace(field, type=inspect.AnyType()) if field.name == SOFT else field
        for field in described.fields
    )
    return inspect.DataclassType(state_type, fields)


@cache
def _strict_decoder(state_type: type) -> msgspec.msgpack.Decoder[Any]:
    return msgspec.msgpack.Decoder(_strict_type(_describe(state_type)))


def _strict_type(described: inspect.Type) -> Any:
    """Return a type whose records forbid unknown keys. It checks nothing about other values."""
    match described:
        case inspect.DataclassType(cls=cls, fields=fields):
            shape = [(field.encode_name, _strict_type(field.type), None) for field in fields]
            shape += [(key, msgspec.Raw, None) for key in _retired_keys(cls)]
            return msgspec.defstruct(cls.__name__, shape, forbid_unknown_fields=True, gc=False)
        case inspect.DictType(value_type=value_type):
            inner = _strict_type(value_type)
            return msgspec.Raw if inner in _UNCHECKED else dict[Any, inner]  # type: ignore[valid-type]
        case inspect.CollectionType(item_type=item_type):
            inner = _strict_type(item_type)
            return msgspec.Raw if inner in _UNCHECKED else tuple[inner, ...]  # type: ignore[valid-type]
        case inspect.TupleType(item_types=item_types):
            return tuple[*map(_strict_type, item_types)]  # type: ignore[misc]
        case inspect.UnionType(types=types):
            # msgspec allows one record type in a union, and states only use `Record | None`.
            strict = [each for each in map(_strict_type, types) if each not in _UNCHECKED]
            return strict[0] | None if strict else msgspec.Raw
        case inspect.BytesType():
            return msgspec.Raw
    return Any


def _find_unknown_keys(value: object, described: inspect.Type, path: str) -> Iterator[str]:
    """Yield the path of each unknown key. A value of the wrong type is left to the real decoder."""
    match described, value:
        case inspect.DataclassType(cls=cls, fields=fields), dict(record):
            known = {field.encode_name: field.type for field in fields}
            has_known_keys = known.keys() <= record.keys()
            for key, inner in record.items():
                inner_path = f"{path}.{key}" if path else str(key)
                if key in known:
                    yield from _find_unknown_keys(inner, known[key], inner_path)
                elif key not in _retired_keys(cls) and not (has_known_keys and _is_empty(inner)):
                    yield inner_path
        case inspect.DictType(value_type=value_type), dict(entries):
            for key, inner in entries.items():
                yield from _find_unknown_keys(inner, value_type, f"{path}[{key!r}]")
        case inspect.CollectionType(item_type=item_type), list(items):
            for index, inner in enumerate(items):
                yield from _find_unknown_keys(inner, item_type, f"{path}[{index}]")
        case inspect.TupleType(item_types=item_types), list(items):
            for index, (inner, item_type) in enumerate(zip(items, item_types, strict=False)):
                yield from _find_unknown_keys(inner, item_type, f"{path}[{index}]")
        case inspect.UnionType(types=types), _:
            for each in types:
                yield from _find_unknown_keys(value, each, path)


def _retired_keys(cls: type) -> tuple[str, ...]:
    return getattr(cls, "RETIRED_KEYS", ())


def _is_empty(value: object) -> bool:
    return all(map(_is_empty, value.values())) if isinstance(value, dict) else not value
