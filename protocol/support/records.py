"""Records: values that nobody changes, and that cost little to declare and to make."""

from collections.abc import Callable
from dataclasses import dataclass, field, fields
from typing import Any, TypeVar, dataclass_transform

T = TypeVar("T")

METHODS = ("__init__", "__repr__", "__eq__", "__hash__")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def record(shape: type[T]) -> type[T]:
    """Make a dataclass with slots, hashed by its fields, that the type checker holds frozen.

    Freezing it at run time too would make each of its objects cost several times as much, and
    daemons spend a good part of their time making these. Its methods are compiled when the first
    of them is called: programs know hundreds of records, use some dozens, and start sooner.
    """
    shape.__doc__ = shape.__doc__ or shape.__name__  # else its signature is worked out, for nobody
    made = dataclass(slots=True, init=False, repr=False, eq=False)(shape)
    for name in METHODS:
        setattr(made, name, _compile_when_called(made, name))
    return made


def _compile_when_called(made: type, name: str) -> Callable[..., Any]:
    def call(self: object, *arguments: Any, **named: Any) -> Any:
        _compile(made)
        return getattr(made, name)(self, *arguments, **named)

    return call


def _compile(made: type) -> None:
    """Give a record the methods of a dataclass with the same fields."""
    content = {each.name: each for each in fields(made)}
    types = {each.name: each.type for each in fields(made)}
    twin = type(made.__name__, (), {**content, "__annotations__": types})
    twin.__doc__ = made.__doc__
    whole: type = dataclass(unsafe_hash=True)(twin)
    for name in METHODS:
        setattr(made, name, getattr(whole, name))
