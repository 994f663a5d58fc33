"""Find the last lines of a task's output without reading all of it."""

from collections.abc import Awaitable, Callable
from dataclasses import replace

from protocol.messages.operator import FileChunk, ReadFile

Read = Callable[[ReadFile], Awaitable[FileChunk]]

BLOCK_BYTES = 64 << 10  # Well below the most that an agent returns for one request.


async def find_tail(read: Read, request: ReadFile, lines: int) -> int:
    """Return the offset of the last `lines` lines, or of the oldest line that the agent keeps."""
    size = (await read(replace(request, offset=0, length=1))).size_bytes
    if not lines:
        return size
    end = size - 1  # A newline in the last byte ends a line and does not start one.
    while end > 0:
        offset = max(0, end - BLOCK_BYTES)
        chunk = await read(replace(request, offset=offset, length=end - offset))
        # The content starts later than requested if the agent has discarded older output.
        start = max(offset, chunk.next - len(chunk.content))
        position = max(0, end - start)
        while (position := chunk.content.rfind(b"\n", 0, position)) >= 0:
            lines -= 1
            if not lines:
                return start + position + 1
        if start > offset:
            return start
        end = offset
    return 0
