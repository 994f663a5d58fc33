"""Frames: what a link carries; a payload stays bytes, for the codec of the link's role."""

import struct
from collections.abc import Callable
from typing import Any, TypeAlias

from protocol.codecs import loader
from protocol.codecs.link import (
    read_challenge,
    read_hello,
    read_leader,
    read_link_refused,
    read_proof,
    read_welcome,
    write_challenge,
    write_hello,
    write_leader,
    write_link_refused,
    write_proof,
    write_welcome,
)
from protocol.messages.link import Challenge, Hello, Leader, LinkRefused, Proof, Welcome
from protocol.support.records import record
from protocol.transport.framing import Segments

# A payload's frame as every library of Cap'n Proto lays it out: one segment, in which the pointer
# to the root, then epoch, kind, number and the pointer to the content go before the content.
_PAYLOAD = struct.Struct("<QQQQQ")
_HEADER = struct.Struct("<II")  # segments - 1, words of the first
_PLAIN = struct.Struct("<IIQQQQQ")  # both
_ROOT, _KIND, _CONTENT = 3 << 32 | 1 << 48, 9, 1 | 2 << 32
_CONTENT_BYTES = 35  # from this bit on the pointer says how long the content is
_PADDING = tuple(bytes(-size % 8) for size in range(8))


@record
class Ping:
    """Asks for a pong with the same number."""

    number: int


@record
class Pong:
    """Answers the ping with this number."""

    number: int


@record
class Payload:
    """One message of the role's own schema, encoded."""

    content: bytes


Body: TypeAlias = Hello | Challenge | Proof | Welcome | LinkRefused | Ping | Pong | Leader | Payload


@record
class Frame:
    """What is said, and the leadership it was decided under (0 where none is meant)."""

    epoch: int
    body: Body


_LINK = loader.load("protocol/link.capnp")
_FRAME = _LINK.Frame.schema.fields
_FRAME__EPOCH = _FRAME["epoch"]
_FRAME__PING = _FRAME["ping"]
_FRAME__PONG = _FRAME["pong"]
_FRAME__PAYLOAD = _FRAME["payload"]

_READERS: dict[str, loader.Arm[Body]] = {
    "hello": (_FRAME["hello"], read_hello, 0),
    "challenge": (_FRAME["challenge"], read_challenge, 0),
    "proof": (_FRAME["proof"], read_proof, 0),
    "welcome": (_FRAME["welcome"], read_welcome, 0),
    "refused": (_FRAME["refused"], read_link_refused, 0),
    "ping": (_FRAME__PING, Ping, 0),
    "pong": (_FRAME__PONG, Pong, 0),
    "leader": (_FRAME["leader"], read_leader, 0),
    "payload": (_FRAME__PAYLOAD, Payload, 0),
}
_WRITERS: dict[type, tuple[Any, Callable[[Any, Any], None]]] = {
    Hello: (_FRAME["hello"], write_hello),
    Challenge: (_FRAME["challenge"], write_challenge),
    Proof: (_FRAME["proof"], write_proof),
    Welcome: (_FRAME["welcome"], write_welcome),
    LinkRefused: (_FRAME["refused"], write_link_refused),
    Leader: (_FRAME["leader"], write_leader),
}


def encode_frame(frame: Frame) -> bytes:
    """Return the frame as it stands on the wire, header included.

    Raises: ValueError when a value does not fit its field.
    """
    if isinstance(frame.body, Payload):
        return b"".join(encode_payload(frame.epoch, frame.body.content))
    return loader.encode_root(_LINK.Frame, _write_frame, frame)


def encode_payload(epoch: int, content: bytes) -> tuple[bytes, ...]:
    """Return the frame of a payload in pieces, of which the content is one: it is not copied.

    None is empty: asyncio's own loop in Python 3.12 and 3.13 tries to send such a one for ever.
    """
    size = len(content)
    words = (_PAYLOAD.size + size + 7) >> 3
    pointer = _CONTENT | size << _CONTENT_BYTES
    head = _HEADER.pack(0, words) + _PAYLOAD.pack(_ROOT, epoch, _KIND, 0, pointer)
    if size & 7:
        return head, content, _PADDING[size & 7]
    return (head, content) if size else (head,)


def decode_payload(data: bytes) -> tuple[int, bytes] | None:
    """Return epoch and content if `data` is one frame, and that a payload's as laid out above."""
    if len(data) < _HEADER.size + _PAYLOAD.size:
        return None
    others, words, root, epoch, kind, _, pointer = _PLAIN.unpack_from(data)
    size = pointer >> _CONTENT_BYTES
    is_plain = (root, kind, pointer) == (_ROOT, _KIND, _CONTENT | size << _CONTENT_BYTES)
    end = _PLAIN.size + size
    if not is_plain or others or len(data) != _HEADER.size + 8 * words or end > len(data):
        return None
    return epoch, data[_PLAIN.size : end]


def decode_frame(segments: Segments) -> Frame:
    """Return the frame that the segments of one message hold.

    Raises: BadFrame, or UnknownMessage for a kind of frame that this version lacks.
    """
    first = segments[0] if segments else b""
    if len(first) >= _PAYLOAD.size:
        root, epoch, kind, _, pointer = _PAYLOAD.unpack_from(first)
        end = _PAYLOAD.size + (pointer >> _CONTENT_BYTES)
        is_plain = root == _ROOT and kind == _KIND and end <= len(first)
        if is_plain and pointer & (1 << _CONTENT_BYTES) - 1 == _CONTENT:
            return Frame(epoch, Payload(bytes(first[_PAYLOAD.size : end])))
    return loader.decode_segments(_LINK.Frame, _read_frame, segments)


def _read_frame(reader: Any) -> Frame:
    return Frame(reader._get_by_field(_FRAME__EPOCH), loader.read_arm(reader, _READERS))


def _write_frame(frame: Frame, builder: Any) -> None:
    put, body = builder._set_by_field, frame.body
    if frame.epoch:
        put(_FRAME__EPOCH, frame.epoch)
    if isinstance(body, Ping):
        put(_FRAME__PING, body.number)
    elif isinstance(body, Pong):
        put(_FRAME__PONG, body.number)
    else:
        field, write = _WRITERS[type(body)]
        write(body, builder._init_by_field(field))
