"""Split a connection's byte stream into frames of the standard Cap'n Proto stream format."""

import struct
from collections.abc import Sequence

from protocol.errors import TooLarge

# The limit during the handshake, whose messages are a few hundred bytes.
HANDSHAKE_BYTES_MAX = 4 << 10
# The default limit afterwards. Bulk data is sent in chunks of 64–256 KiB.
FRAME_BYTES_MAX = 1 << 20
FRAME_BYTES_HARD_MAX = 4 << 20  # The highest configurable limit, which bounds memory per peer.
SEGMENTS_MAX = 64  # Other languages' builders start a new segment about every 8 KiB.
CHUNKS_MAX = 1024  # Join many tiny reads early, because each chunk costs an object.

_FIRST = struct.Struct("<II")  # Segment count minus 1, and words in the first segment.

Segments = Sequence[bytes | memoryview]


class FrameSplitter:
    """Buffer received bytes and return complete frames one at a time.

    A frame's header gives its size, so an oversized frame is rejected before more of it is
    buffered. The chunks of a partial frame are joined once, when the frame is complete.
    """

    __slots__ = ("_chunks", "_held_bytes", "_position", "_wanted_bytes", "frame_bytes_max")

    def __init__(self, frame_bytes_max: int = HANDSHAKE_BYTES_MAX) -> None:
        self.frame_bytes_max = frame_bytes_max
        self._chunks: list[bytes] = []
        self._position = 0  # Bytes of the first chunk that are already consumed.
        self._held_bytes = 0  # Bytes received and not yet consumed.
        self._wanted_bytes = _FIRST.size  # The next frame needs at least this many bytes.

    @property
    def is_empty(self) -> bool:
        """Whether no bytes are buffered."""
        return self._held_bytes == 0

    def feed(self, chunk: bytes) -> None:
        """Buffer received bytes. The caller must consume frames before feeding much more."""
        self._chunks.append(chunk)
        self._held_bytes += len(chunk)
        if len(self._chunks) >= CHUNKS_MAX:
            self._join()

    def next_frame(self) -> Segments | None:
        """Return the segments of the next complete frame, or None if more bytes are needed.

        Raises: TooLarge if the frame exceeds `frame_bytes_max` or `SEGMENTS_MAX`.
        """
        if self._held_bytes < self._wanted_bytes:
            return None
        if len(self._chunks) > 1:
            self._join()
        content, start = self._chunks[0], self._position
        others, words = _FIRST.unpack_from(content, start)
        if others == 0:
            sizes = [words << 3]
            header_bytes = _FIRST.size
        else:
            if others >= SEGMENTS_MAX:
                raise TooLarge(f"the frame has {others + 1} segments; the limit is {SEGMENTS_MAX}")
            header_bytes = (4 * (others + 2) + 7) & ~7
            if self._held_bytes < header_bytes:
                self._wanted_bytes = header_bytes
                return None
            counts = struct.unpack_from(f"<{others + 1}I", content, start + 4)
            sizes = [count << 3 for count in counts]
        frame_bytes = header_bytes + sum(sizes)
        if frame_bytes > self.frame_bytes_max:
            raise TooLarge(
                f"the frame has {frame_bytes} bytes; the limit is {self.frame_bytes_max}"
            )
        if self._held_bytes < frame_bytes:
            self._wanted_bytes = frame_bytes
            return None
        self._consume(frame_bytes)
        return _cut(content, start + header_bytes, sizes)

    def clear(self) -> None:
        """Discard the buffer after the stream has ended."""
        self._chunks.clear()
        self._position = self._held_bytes = 0
        self._wanted_bytes = _FIRST.size

    def _join(self) -> None:
        self._chunks[0] = self._chunks[0][self._position :]
        self._position = 0
        self._chunks = [b"".join(self._chunks)]

    def _consume(self, frame_bytes: int) -> None:
        self._held_bytes -= frame_bytes
        self._position += frame_bytes
        self._wanted_bytes = _FIRST.size
        if self._held_bytes == 0:
            self._chunks.clear()
            self._position = 0


def _cut(content: bytes, start: int, sizes: list[int]) -> Segments:
    view, segments = memoryview(content), []
    for size in sizes:
        segments.append(view[start : start + size])
        start += size
    return segments
