"""The `record` decorator: immutable dataclasses that are cheap to define and to instantiate."""

from collections.abc import Callable
from dataclasses import dataclass, field, fields
from typing import Any, TypeVar, dataclass_transform

T = TypeVar("T")

METHODS = ("__init__", "__repr__", "__eq__", "__hash__")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def record(shape: type[T]) -> type[T]:
    """Make a hashable dataclass with slots that the type checker treats as frozen.

    It is not frozen at run time, because that makes construction several times slower and the
    daemons create many records. Each method is compiled on first use, which shortens startup: a
    program defines hundreds of records and uses a few dozen.
    """
    # Without a docstring, `dataclass` spends time building one from the signature.
    shape.__doc__ = shape.__doc__ or shape.__name__
    cls = dataclass(slots=True, init=False, repr=False, eq=False)(shape)
    for name in METHODS:
        setattr(cls, name, _compile_when_called(cls, name))
    return cls


def _compile_when_called(cls: type, name: str) -> Callable[..., Any]:
    def call(self: object, *arguments: Any, **named: Any) -> Any:
        _compile(cls, name)
        return getattr(cls, name)(self, *arguments, **named)

    return call


def _compile(cls: type, name: str) -> None:
    """Give a record one method of a dataclass with the same fields."""
    content = {each.name: each for each in fields(cls)}
    types = {each.name: each.type for each in fields(cls)}
    twin = type(cls.__name__, (), {**content, "__annotations__": types})
    twin.__doc__ = cls.__doc__
    whole: type = dataclass(
        init=name == "__init__",
        repr=name == "__repr__",
        eq=name == "__eq__",
        unsafe_hash=name == "__hash__",
    )(twin)
    setattr(cls, name, getattr(whole, name))
