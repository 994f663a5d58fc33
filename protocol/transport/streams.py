"""Read messages in the standard Cap'n Proto stream format from an asyncio stream."""

import asyncio
import struct

from protocol.errors import TooLarge
from protocol.transport.framing import FRAME_BYTES_MAX, SEGMENTS_MAX

_FIRST = struct.Struct("<II")  # Segment count minus 1, and words in the first segment.


async def read_content(reader: asyncio.StreamReader, bytes_max: int = FRAME_BYTES_MAX) -> bytes:
    """Return the next encoded message, or b"" at the end of the stream.

    Raises: TooLarge; asyncio.IncompleteReadError if the stream ends in mid-message; OSError.
    """
    try:
        head = await reader.readexactly(_FIRST.size)
    except asyncio.IncompleteReadError as error:
        if error.partial:
            raise
        return b""
    others, words = _FIRST.unpack(head)
    if others >= SEGMENTS_MAX:
        raise TooLarge(f"the message has {others + 1} segments; the limit is {SEGMENTS_MAX}")
    if others:
        sizes_bytes = 4 * (others + others % 2)  # Padded to a whole word.
        table = await reader.readexactly(sizes_bytes)
        words += sum(struct.unpack_from(f"<{others}I", table))
        head += table
    if 8 * words > bytes_max:
        raise TooLarge(f"the message has {8 * words} bytes; the limit is {bytes_max}")
    return head + await reader.readexactly(8 * words)
