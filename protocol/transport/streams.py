"""Messages over an asyncio stream, each in the standard Cap'n Proto stream format."""

import asyncio
import struct

from protocol.errors import TooLarge
from protocol.transport.framing import FRAME_BYTES_MAX, SEGMENTS_MAX

_FIRST = struct.Struct("<II")  # segments - 1, words of the first segment


async def read_content(reader: asyncio.StreamReader, bytes_max: int = FRAME_BYTES_MAX) -> bytes:
    """Return the next whole message, to be decoded; empty when the stream has ended before it.

    Raises: TooLarge, asyncio.IncompleteReadError when it ends within the message, OSError.
    """
    try:
        head = await reader.readexactly(_FIRST.size)
    except asyncio.IncompleteReadError as error:
        if error.partial:
            raise
        return b""
    others, words = _FIRST.unpack(head)
    if others >= SEGMENTS_MAX:
        raise TooLarge(f"a message of {others + 1} segments; at most {SEGMENTS_MAX}")
    if others:
        sizes_bytes = 4 * (others + others % 2)  # up to a whole word
        table = await reader.readexactly(sizes_bytes)
        words += sum(struct.unpack_from(f"<{others}I", table))
        head += table
    if 8 * words > bytes_max:
        raise TooLarge(f"a message of {8 * words} bytes; at most {bytes_max}")
    return head + await reader.readexactly(8 * words)
