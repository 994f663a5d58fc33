"""Load Cap'n Proto schemas, and provide the runtime support for the generated codecs."""

import struct
from collections.abc import Callable, Mapping, Sequence
from enum import IntEnum
from functools import cache
from pathlib import Path
from typing import Any, TypeVar

import capnp

from protocol.errors import BadFrame, TooLarge, UnknownMessage
from protocol.transport.framing import SEGMENTS_MAX, Segments

# ROOT is the checkout or site-packages, so `import "/protocol/values.capnp"` works in both. Loading
# one file by two paths or with a different import list aborts the process. Therefore only this
# module calls `capnp.load`, and the import hook is removed.
ROOT = Path(__file__).resolve().parents[2]
IMPORTS = [str(ROOT)]

capnp.remove_import_hook()

T = TypeVar("T")
Arm = tuple[Any, Callable[[Any], T], int]  # A union arm's field, reader and size in words.
EnumT = TypeVar("EnumT", bound=IntEnum)

ALLOWED_WORDS_PER_WORD = 4  # Lets structs grow fourfold before an older peer's lists are refused.
LOGGED_WORDS_MAX = 2**40  # Effectively unlimited.

_FIRST_SEGMENT_WORDS = 1024
_HEADER = struct.Struct("<II")
_DECODE_ERRORS = (capnp.KjException, UnicodeDecodeError, RuntimeError, ValueError, OverflowError)


@cache
def load(path: str) -> Any:
    """Load and cache the schema at `path`, which is relative to `ROOT`."""
    file = ROOT / path
    if not file.is_file():  # The schema compiler would abort the process.
        raise FileNotFoundError(f"schema {file} is missing")
    return capnp.load(str(file), imports=IMPORTS)


class _DecodeBudget:
    """The number of struct words that may still be read from the current message.

    A list can declare elements that are shorter than the local structs, or even empty, so a small
    frame could take seconds to decode. Valid messages, including those of older versions, stay
    within the budget.
    """

    words = 0

    def take(self, words: int) -> None:
        self.words -= words
        if self.words < 0:
            raise TooLarge("the message's lists declare more data than it contains")


_budget = _DecodeBudget()


class Members(dict[int, EnumT]):
    """An enum's members by wire number. An unknown number reads as member 0."""

    def __init__(self, enum: type[EnumT]) -> None:
        super().__init__((member.value, member) for member in enum)

    def __missing__(self, number: int) -> EnumT:
        return self[0]


class KnownMembers(Members[EnumT]):
    """An enum's members for reading a log, where an unknown number is an error."""

    def __missing__(self, number: int) -> EnumT:
        raise UnknownMessage(f"{type(self[0]).__name__} {number} is unknown to this version")


def encode_root(root: Any, write: Callable[[T, Any], None], message: T) -> bytes:
    """Encode `message` in the standard Cap'n Proto stream format.

    Raises: ValueError if a value does not fit its field.
    """
    builder = root.new_message(num_first_segment_words=_FIRST_SEGMENT_WORDS)
    try:
        write(message, builder)
    except (capnp.KjException, OverflowError) as error:
        raise ValueError(f"{type(message).__name__} cannot be encoded: {_brief(error)}") from None
    content: bytes = builder.to_bytes()
    return content


def decode_root(root: Any, read: Callable[[Any], T], content: bytes) -> T:
    """Decode one message in the standard Cap'n Proto stream format.

    Raises: Malformed.
    """
    return decode_segments(root, read, split_segments(content))


def decode_logged(root: Any, read: Callable[[Any], T], content: bytes) -> T:
    """Decode a message from this daemon's own log.

    List sizes are trusted, so that an old log stays readable however much the structs have grown.
    Raises: Malformed.
    """
    return _decode(root, read, split_segments(content), LOGGED_WORDS_MAX)


def decode_segments(root: Any, read: Callable[[Any], T], segments: Segments) -> T:
    """Decode a message from its segments.

    The decoding budget is proportional to the message's size, because a few bytes can declare
    millions of empty structs.
    Raises: Malformed.
    """
    words = sum(map(len, segments)) >> 3
    return _decode(root, read, segments, ALLOWED_WORDS_PER_WORD * words + 64)


def split_segments(content: bytes) -> Segments:
    """Split one complete message in the standard stream format into its segments.

    Raises: BadFrame if the header disagrees with the length of `content`; TooLarge if there are
    more than `SEGMENTS_MAX` segments.
    """
    if len(content) < 8:
        raise BadFrame("the message is shorter than its header")
    last, words = _HEADER.unpack_from(content)
    if last == 0:  # One segment is the common case.
        if len(content) != 8 + 8 * words:
            raise BadFrame("the message's length does not match its header")
        return [memoryview(content)[8:]]
    if last >= SEGMENTS_MAX:
        raise TooLarge(f"the message has {last + 1} segments; the limit is {SEGMENTS_MAX}")
    start = (8 + 4 * last + 7) & ~7
    if len(content) < start:
        raise BadFrame("the message is shorter than its header")
    view, segments = memoryview(content), []
    for size in struct.unpack_from(f"<{last + 1}I", content, 4):
        segments.append(view[start : start + 8 * size])
        start += 8 * size
    if start != len(content):
        raise BadFrame("the message's length does not match its header")
    return segments


def read_arm(reader: Any, arms: Mapping[str, Arm[T]]) -> T:
    """Decode the union arm that is set, using the reader registered for it.

    Raises: UnknownMessage if no arm is set or this version does not know the arm.
    """
    try:
        arm: str = reader._which_str()
    except capnp.KjException:
        raise UnknownMessage("the message type is unknown to this version") from None
    if arm not in arms:
        raise UnknownMessage(f"unsupported message type: {arm}")
    field, read, words = arms[arm]
    _budget.take(words)
    return read(reader._get_by_field(field))


def read_structs(items: Any, read: Callable[[Any], T], words: int) -> tuple[T, ...]:
    """Decode a list of structs, charging `words` for each to the decoding budget.

    Raises: TooLarge if the list exceeds the budget.
    """
    _budget.take(len(items) * words)
    return tuple([read(item) for item in items])


def write_values(builder: Any, field: Any, values: Sequence[object]) -> None:
    """Set a list field of strings, bytes or numbers."""
    items = builder._init_by_field(field, len(values))
    for position, value in enumerate(values):
        items[position] = value


def write_structs(
    builder: Any, field: Any, values: Sequence[T], write: Callable[[T, Any], None]
) -> None:
    """Set a list field of structs."""
    items = builder._init_by_field(field, len(values))
    for position, value in enumerate(values):
        write(value, items[position])


def _decode(root: Any, read: Callable[[Any], T], segments: Segments, allowed_words: int) -> T:
    if not segments:
        raise BadFrame("the message has no segments")
    words = sum(map(len, segments)) >> 3
    _budget.words = allowed_words
    try:
        return read(root.from_segments(segments, traversal_limit_in_words=2 * words + 64))
    except _DECODE_ERRORS as error:
        raise BadFrame(_brief(error)) from None


def _brief(error: Exception) -> str:
    """Return the first line of an error. The rest of a KjException is a native stack trace."""
    return str(error).partition("\n")[0][:200]
