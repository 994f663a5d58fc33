"""Encode arguments and object state as MessagePack, without pickle.

Decoding builds only plain containers and the classes that the program registered. Each container
is written as an array that starts with a tag, so that a tuple or a set keeps its type.
"""

import dataclasses
from collections import deque
from collections.abc import Iterable
from enum import Enum
from typing import Any

import msgspec

DEPTH_MAX = 64  # far below Python's recursion limit; it also stops a value that contains itself
_SCALARS = (type(None), bool, float, str, bytes)
_SEQUENCES = {kind.__name__: kind for kind in (list, tuple, set, frozenset)}


class ValueCodec:
    """Encodes plain values, and instances of the given dataclasses and enums."""

    def __init__(self, types: Iterable[type] = ()) -> None:
        """Raises: TypeError for any other class; ValueError if two classes share a name."""
        self._types: dict[str, type] = {}
        for kind in types:
            if not (issubclass(kind, Enum) or dataclasses.is_dataclass(kind)):
                raise TypeError(f"{kind.__name__} is neither a dataclass nor an enum")
            if self._types.setdefault(kind.__name__, kind) is not kind:
                raise ValueError(f"two of the types are named {kind.__name__}; rename one")

    def encode(self, value: object) -> bytes:
        """Return the encoded value. Equal sets have equal encodings in every process.

        Raises: TypeError for an unsupported type; ValueError if the value is nested too deeply.
        """
        return msgspec.msgpack.encode(self._to_tree(value, 0))

    def encode_readable(self, value: object) -> bytes:
        """Encode a value for the log, where one that cannot be decoded would stop every replica.

        Raises: as `encode`; ValueError if a dataclass's constructor rejects the value.
        """
        content = self.encode(value)
        try:
            self.decode(content)
        except Exception as error:
            raise ValueError(
                f"a dataclass's constructor must accept the values of its fields: {error}"
            ) from error
        return content

    def decode(self, content: bytes) -> Any:
        """Raises: ValueError if the content is malformed or names an unregistered class."""
        try:
            return self._from_tree(msgspec.msgpack.decode(content))
        except (msgspec.DecodeError, TypeError, LookupError, RecursionError) as error:
            raise ValueError(f"the value cannot be decoded: {error}") from None

    def _to_tree(self, value: Any, depth: int) -> object:
        if depth > DEPTH_MAX:
            raise ValueError(f"a value contains itself or is nested more than {DEPTH_MAX} deep")
        kind = type(value)

        def trees(items: Iterable[object]) -> list[object]:
            return [self._to_tree(item, depth + 1) for item in items]

        if kind in _SCALARS:
            return value
        if kind is int:
            return value if value.bit_length() < 64 else ["int", hex(value)]
        if kind in (list, tuple):
            return [kind.__name__, trees(value)]
        if kind in (set, frozenset):
            return [kind.__name__, sorted(trees(value), key=msgspec.msgpack.encode)]
        if kind is deque:
            return ["deque", trees(value), value.maxlen]
        if kind is dict:
            return ["dict", trees(value), trees(value.values())]
        if self._types.get(kind.__name__) is not kind:
            raise TypeError(
                f"a {kind.__name__} cannot be replicated: use None, bool, int, float, str, bytes, "
                "list, tuple, set, frozenset, deque or dict, or list a dataclass or enum in types="
            )
        if isinstance(value, Enum):
            return ["enum", kind.__name__, self._to_tree(value.value, depth + 1)]
        fields = {each.name: getattr(value, each.name) for each in dataclasses.fields(value)}
        return ["dataclass", kind.__name__, self._to_tree(fields, depth)]

    def _from_tree(self, tree: object) -> Any:
        match tree:
            case ["int", str(digits)]:
                return int(digits, 16)
            case [str(tag), list(items)] if tag in _SEQUENCES:
                return _SEQUENCES[tag](map(self._from_tree, items))
            case ["deque", list(items), int() | None as maxlen]:
                return deque(map(self._from_tree, items), maxlen)
            case ["dict", list(keys), list(values)]:
                pairs = zip(map(self._from_tree, keys), map(self._from_tree, values), strict=True)
                return dict(pairs)
            case ["enum", str(name), value]:
                return self._registered(name)(self._from_tree(value))
            case ["dataclass", str(name), fields]:
                return _build_dataclass(self._registered(name), self._from_tree(fields))
        if type(tree) is int or type(tree) in _SCALARS:
            return tree
        raise ValueError(f"the value cannot be decoded: unexpected {type(tree).__name__}")

    def _registered(self, name: str) -> type:
        if name not in self._types:
            raise ValueError(f"the class {name} is not known here; list it in types=")
        return self._types[name]


def _build_dataclass(kind: type, values: dict[str, object]) -> object:
    """Call the constructor, so that a field added since the value was written gets its default."""
    derived = {each.name for each in dataclasses.fields(kind) if not each.init}
    built = kind(**{name: value for name, value in values.items() if name not in derived})
    # All fields are set again, since `__post_init__` must not change a value a second time.
    for name, value in values.items():
        object.__setattr__(built, name, value)  # the dataclass may be frozen
    return built
