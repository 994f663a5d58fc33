"""Describe the structs and enums of Cap'n Proto schemas as plain values, in dependency order."""

import keyword
import re
from dataclasses import dataclass
from typing import Any

from protocol.codecs import loader as schema

_NO_UNION = 65535  # The discriminant of a field that is not in a union.
_WORDS = re.compile(r"(?<=[a-z0-9])(?=[A-Z])")
_NUMBERS = {f"{sign}int{bits}" for sign in ("", "u") for bits in (8, 16, 32, 64)}
_PLAIN = {"bool": "bool", "text": "str", "data": "bytes", **dict.fromkeys(_NUMBERS, "int")}


@dataclass(frozen=True, slots=True)
class Shape:
    """A field's type: a Python builtin or the id of a declaration, optionally in a list."""

    plain: str = ""
    node: int = 0
    is_list: bool = False


@dataclass(frozen=True, slots=True)
class Field:
    """A field of a struct, or an arm of its union."""

    wire_name: str
    shape: Shape
    is_arm: bool

    @property
    def name(self) -> str:
        return snake(self.wire_name)


@dataclass(frozen=True, slots=True)
class Declaration:
    """A struct or an enum that a schema declares."""

    schema: str
    name: str
    fields: tuple[Field, ...] = ()
    members: tuple[str, ...] = ()  # An enum's members, ordered by number.
    words: int = 0  # A struct's own size, without the targets of its pointers.

    @property
    def is_enum(self) -> bool:
        return bool(self.members)

    @property
    def has_union(self) -> bool:
        return any(field.is_arm for field in self.fields)

    @property
    def is_sum(self) -> bool:
        """Whether the struct is only a union of structs, and so becomes a Python union alias."""
        return all(field.is_arm and (field.shape.node or _is_unset(field)) for field in self.fields)

    @property
    def arms(self) -> tuple[Field, ...]:
        return tuple(field for field in self.fields if field.is_arm and not _is_unset(field))


def snake(name: str) -> str:
    """Return a camelCase name in snake_case."""
    return _WORDS.sub("_", name).lower()


def reflect(paths: tuple[str, ...]) -> dict[int, Declaration]:
    """Return the schemas' declarations by id, each after the declarations that it uses."""
    found: dict[int, Declaration] = {}
    for path in paths:
        module = schema.load(path)
        for nested in module.schema.node.nestedNodes:
            declared = getattr(module, nested.name).schema
            found[nested.id] = _declaration(path, nested.name, declared)
    ordered: dict[int, Declaration] = {}
    for number in found:
        _add_in_order(number, found, ordered)
    return ordered


def _declaration(path: str, name: str, declared: Any) -> Declaration:
    if str(declared.node.which()) == "enum":
        numbers = declared.enumerants
        return Declaration(path, name, members=tuple(sorted(numbers, key=numbers.__getitem__)))
    struct = declared.node.struct
    fields = tuple(_field(path, name, field) for field in struct.fields)
    if len({field.name for field in fields}) != len(fields):
        raise ValueError(f"{path}: two fields of {name} have the same name in Python")
    return Declaration(path, name, fields, words=struct.dataWordCount + struct.pointerCount)


def _field(path: str, node: str, declared: Any) -> Field:
    if str(declared.which()) != "slot":
        raise ValueError(f"{path}: {node}.{declared.name} is a group; use a struct")
    field = Field(
        declared.name, _shape(declared.slot.type), declared.discriminantValue != _NO_UNION
    )
    if keyword.iskeyword(field.name):
        raise ValueError(f"{path}: {node}.{declared.name} is a Python keyword")
    return field


def _shape(declared: Any) -> Shape:
    kind = str(declared.which())
    if kind in _PLAIN:
        return Shape(plain=_PLAIN[kind])
    if kind == "void":
        return Shape(plain="None")
    if kind == "enum":
        return Shape(node=declared.enum.typeId)
    if kind == "struct":
        return Shape(node=declared.struct.typeId)
    if kind == "list":
        element = _shape(declared.list.elementType)
        if element.is_list:
            raise ValueError("lists of lists are not supported; use a list of structs")
        return Shape(element.plain, element.node, is_list=True)
    raise ValueError(f"fields of type {kind} are not supported")


def _is_unset(field: Field) -> bool:
    return field.shape.plain == "None"


def _add_in_order(
    number: int, found: dict[int, Declaration], ordered: dict[int, Declaration]
) -> None:
    """Add a declaration to `ordered` after its dependencies."""
    if number in ordered:
        return
    for field in found[number].fields:
        if field.shape.node:
            _add_in_order(field.shape.node, found, ordered)
    ordered[number] = found[number]
