"""Encoding of arguments and state."""

import enum
import pickle
from collections import OrderedDict, deque
from dataclasses import dataclass, field

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from rlog.objects.codec import ValueCodec


class Colour(enum.IntEnum):
    RED = 1


@dataclass(frozen=True, slots=True)
class Point:
    x: int
    colour: Colour = Colour.RED
    tags: tuple = field(default=(), init=False)


KEYS = st.none() | st.booleans() | st.integers() | st.text() | st.binary()
VALUES = st.recursive(
    KEYS | st.floats(allow_nan=False) | st.builds(Point, st.integers()),
    lambda inner: st.one_of(
        st.lists(inner),
        st.lists(inner).map(tuple),
        st.lists(inner).map(deque),
        st.sets(KEYS),
        st.frozensets(KEYS),
        st.dictionaries(KEYS | st.tuples(KEYS), inner),
    ),
    max_leaves=10,
)


@given(VALUES)
def test_values_keep_their_content_and_type(value):
    codec = ValueCodec([Point, Colour])
    decoded = codec.decode(codec.encode(value))
    assert decoded == value
    assert type(decoded) is type(value)
    assert codec.encode(decoded) == codec.encode(value)


@pytest.mark.parametrize("value", [object(), OrderedDict(), Point(1), Colour.RED])
def test_other_types_are_refused_by_name(value):
    with pytest.raises(TypeError, match=f"a {type(value).__name__} cannot be replicated"):
        ValueCodec().encode([value])


def test_value_that_contains_itself_is_refused():
    value = []
    value.append(value)
    with pytest.raises(ValueError, match="contains itself"):
        ValueCodec().encode(value)


@pytest.mark.parametrize(
    "content",
    [
        pickle.dumps(Point(1)),
        b"\x91" * 100_000,
        msgspec.msgpack.encode(["dataclass", "Popen", ["dict", [], []]]),
        msgspec.msgpack.encode(["set", [["list", []]]]),
        msgspec.msgpack.encode({"a": 1}),
    ],
    ids=["pickle", "deep", "unregistered", "unhashable", "untagged"],
)
def test_malformed_content_is_refused(content):
    with pytest.raises(ValueError, match=r"cannot be decoded|not known here"):
        ValueCodec([Point]).decode(content)


@dataclass
class Price:
    cents: int

    def __post_init__(self):
        if self.cents < 0:
            raise ArithmeticError("negative price")
        self.cents *= 100


def test_post_init_does_not_change_a_decoded_value_again():
    codec = ValueCodec([Price])
    assert codec.decode(codec.encode(Price(2))).cents == 200
