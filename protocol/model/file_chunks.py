"""Reassemble a task's file from the chunks that an agent returns, and report gaps.

Agents keep only the newest part of a task's output, so a slow reader can miss data.
"""

from collections.abc import Callable

from protocol.messages.operator import FileChunk


class ChunkAssembler:
    """Write a file chunk by chunk, holding back a partial line while more data is available."""

    def __init__(self, write: Callable[[bytes], object], warn: Callable[[str], object]) -> None:
        """`warn` is called between two writes with a description of the gap between them."""
        self.offset = 0  # The offset to request next.
        self._write, self._warn = write, warn
        self._held = b""  # The start of a line whose remainder is in the next chunk.
        self._is_within_line = False  # Whether the last write ended in mid-line.

    def has_new_data(self, chunk: FileChunk) -> bool:
        """Return whether the chunk has new data or shows that the file was truncated."""
        return self._end_of(chunk) > self.offset or 0 < chunk.size_bytes < self.offset

    def add(self, chunk: FileChunk) -> None:
        """Write the chunk's content, reporting any gap before it."""
        end = self._end_of(chunk)
        if 0 < chunk.size_bytes < self.offset:
            self._report_gap("the file was truncated; reading from the start")
            self.offset = 0
            return
        missing = end - len(chunk.content) - self.offset
        if missing > 0:
            missing += len(self._held)
            self._report_gap(
                f"{missing:,} bytes are missing here; agents keep only the newest output"
            )
        self.offset = end
        content = self._held + chunk.content
        whole = len(content)
        if end < chunk.size_bytes:
            whole = content.rfind(b"\n") + 1 or whole
        self._held = content[whole:]
        self._emit(content[:whole])

    def finish(self) -> None:
        """Write the partial line that was held back."""
        self._emit(self._held)
        self._held = b""

    def _end_of(self, chunk: FileChunk) -> int:
        return max(chunk.next, self.offset + len(chunk.content))  # Older agents do not set `next`.

    def _report_gap(self, text: str) -> None:
        """Report a gap, and make the data after it start on a new line."""
        self._held = b""
        if self._is_within_line:
            self._emit(b"\n")
        self._warn(text)

    def _emit(self, content: bytes) -> None:
        if content:
            self._is_within_line = not content.endswith(b"\n")
            self._write(content)
