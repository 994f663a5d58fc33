"""Frames survive the wire, and what is no frame is refused."""

from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from protocol.codecs import loader
from protocol.errors import BadFrame, Malformed, TooLarge, UnknownMessage
from protocol.transport import frames
from protocol.transport.frames import (
    Body,
    Frame,
    Payload,
    Ping,
    Pong,
    decode_frame,
    decode_payload,
    encode_frame,
    encode_payload,
)
from protocol.transport.framing import Segments
from tests.unit.protocol.codecs.strategies import STRUCTS, messages

LINK = loader.load("protocol/link.capnp")
NUMBERS = st.integers(0, 2**64 - 1)
BODIES: st.SearchStrategy[Body] = st.one_of(
    st.builds(Ping, NUMBERS),
    st.builds(Pong, NUMBERS),
    st.builds(Payload, st.binary(max_size=100)),
    *[messages(noun) for noun in STRUCTS if noun.schema == "protocol/link.capnp"],
)
FRAMES = st.builds(Frame, NUMBERS, BODIES)


@given(frame=FRAMES)
def test_frame_survives_the_wire(frame: Frame) -> None:
    assert decode_frame(loader.split_segments(encode_frame(frame))) == frame


@given(epoch=NUMBERS, content=st.binary(max_size=100))
def test_payload_is_laid_out_as_the_library_does(epoch: int, content: bytes) -> None:
    theirs = LINK.Frame.new_message(epoch=epoch, payload=content)
    pieces = encode_payload(epoch, content)
    assert b"".join(pieces) == theirs.to_bytes()
    assert all(pieces)  # an empty one is never sent by the loops of some Pythons


@given(
    frame=st.builds(encode_payload, NUMBERS, st.binary(max_size=20)).map(b"".join),
    flips=st.lists(st.tuples(st.integers(8, 55), st.integers(1, 255)), max_size=3),
    size=st.integers(0, 80),
)
def test_damaged_payload_is_read_as_the_library_does(
    frame: bytes, flips: list[tuple[int, int]], size: int
) -> None:
    damaged = bytearray(frame)
    for place, flip in flips:
        damaged[place % len(frame)] ^= flip
    segments = [bytes(damaged[8 : 8 + (size & ~7)])]
    assert outcome(decode_frame, segments) == outcome(decode_slowly, segments)


@given(
    frame=st.builds(encode_payload, NUMBERS, st.binary(max_size=20)).map(b"".join),
    flips=st.lists(st.tuples(st.integers(0, 55), st.integers(1, 255)), max_size=2),
    more=st.binary(max_size=8),
)
def test_one_payload_alone_is_read_at_a_glance(
    frame: bytes, flips: list[tuple[int, int]], more: bytes
) -> None:
    assert decode_payload(frame) is not None
    data = bytearray(frame + more)
    for place, flip in flips:
        data[place % len(data)] ^= flip
    found = decode_payload(bytes(data))
    if found is not None:
        whole = loader.split_segments(bytes(data))
        assert decode_slowly(whole) == Frame(found[0], Payload(found[1]))


def decode_slowly(segments: Segments) -> Frame:
    """Read a frame by the library, whatever its kind."""
    return loader.decode_segments(LINK.Frame, frames._read_frame, segments)


def outcome(decode: Callable[[Segments], Frame], segments: Segments) -> object:
    try:
        return decode(segments)
    except Malformed as error:
        return type(error)


def test_large_payload_is_one_segment() -> None:
    content = encode_frame(Frame(1, Payload(bytes(1 << 20))))
    assert len(loader.split_segments(content)) == 1


@pytest.mark.parametrize("segments", [[], [b""], [bytes(7)], [bytes(8)] * 2, [b"\xff" * 64]])
def test_bytes_that_are_no_frame_are_refused(segments: list[bytes]) -> None:
    with pytest.raises((BadFrame, UnknownMessage)):
        decode_frame(segments)


def test_frame_that_says_nothing_is_unknown() -> None:
    with pytest.raises(UnknownMessage):
        decode_frame(LINK.Frame.new_message().to_segments())


@pytest.mark.parametrize(
    "content",
    [
        b"",
        bytes(7),
        b"\0\0\0\0\2\0\0\0" + bytes(8),
        b"\0\0\0\0\1\0\0\0" + bytes(16),
        b"\1\0\0\0\1\0\0\0",
        b"\1\0\0\0\1\0\0\0\1\0\0\0\0\0\0\0" + bytes(8),
        b"\2\0\0\0" + b"\xff\xff\xff\xff" * 3,
    ],
    ids=["empty", "no header", "short", "long", "half a header", "short second", "huge"],
)
def test_length_that_disagrees_with_the_header_is_refused(content: bytes) -> None:
    with pytest.raises(BadFrame):
        loader.split_segments(content)


def test_too_many_segments_are_refused() -> None:
    with pytest.raises(TooLarge):
        loader.split_segments((64).to_bytes(4, "little") + bytes(4 * 66))
