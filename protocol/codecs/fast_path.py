"""Messages that hold nothing but bytes, known by their layout: so travels what schedulers keep.

The general codec takes several times as long to say the same.
"""

import struct
from collections.abc import Callable

from protocol.codecs.framework import encode_framework_message
from protocol.messages.framework import Keep, Kept

_HEADER = struct.Struct("<II")  # segments - 1, words of the first
_POINTER = struct.Struct("<Q")
_CONTENT = 1 | 2 << 32  # a list of bytes that follows its pointer at once
_CONTENT_BYTES = 35  # from this bit on the pointer says how many


class Envelope:
    """One kind of them."""

    def __init__(self, encode: Callable[[bytes], bytes]) -> None:
        """`encode` makes such a message as the codec does; what comes before its content is it."""
        self._head = encode(bytes(8))[_HEADER.size : -_POINTER.size - 8]
        self._bytes = _HEADER.size + len(self._head) + _POINTER.size

    def close(self, content: bytes) -> bytes:
        """Return the message that holds this."""
        size = len(content)
        words = (self._bytes - _HEADER.size + size + 7) >> 3
        pointer = _POINTER.pack(_CONTENT | size << _CONTENT_BYTES)
        return b"".join((_HEADER.pack(0, words), self._head, pointer, content, bytes(-size % 8)))

    def open(self, message: bytes) -> bytes | None:
        """Return what it holds; None: ask the codec, it is another kind or layout."""
        if len(message) < self._bytes or not message.startswith(self._head, _HEADER.size):
            return None
        others, words = _HEADER.unpack_from(message)
        (pointer,) = _POINTER.unpack_from(message, self._bytes - _POINTER.size)
        end = self._bytes + (pointer >> _CONTENT_BYTES)
        is_whole = others == 0 and _HEADER.size + 8 * words == len(message) >= end
        if not is_whole or pointer & (1 << _CONTENT_BYTES) - 1 != _CONTENT:
            return None
        return message[self._bytes : end]


KEEP = Envelope(lambda request: encode_framework_message(Keep(request)))
KEPT = Envelope(lambda answer: encode_framework_message(Kept(answer)))
