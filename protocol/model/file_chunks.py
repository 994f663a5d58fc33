"""Pieces: a file of a task, put together from an agent's answers, with word of what is missing.

Of what a task writes only the newest is kept, so what a slow reader wants next may be gone.
"""

from collections.abc import Callable

from protocol.messages.operator import FileChunk


class Pieces:
    """Writes a file as it comes, half a line only while there is no more of it."""

    def __init__(self, write: Callable[[bytes], object], warn: Callable[[str], object]) -> None:
        """`warn` hears between two writes what is missing there."""
        self.offset = 0  # from here on it is asked for
        self._write, self._warn = write, warn
        self._held = b""  # of a line whose rest is there already
        self._is_within_line = False  # where the last write ended

    def is_news(self, chunk: FileChunk) -> bool:
        """Whether an answer tells anything that others before did not."""
        return self._end_of(chunk) > self.offset or 0 < chunk.size_bytes < self.offset

    def add(self, chunk: FileChunk) -> None:
        """Write what is new."""
        end = self._end_of(chunk)
        if 0 < chunk.size_bytes < self.offset:
            self._jump("it was cut, and begins anew")
            self.offset = 0
            return
        missing = end - len(chunk.content) - self.offset
        if missing > 0:
            missing += len(self._held)
            self._jump(f"{missing:,} bytes are missing here; agents keep only the newest")
        self.offset = end
        content = self._held + chunk.content
        whole = len(content)
        if end < chunk.size_bytes:
            whole = content.rfind(b"\n") + 1 or whole
        self._held = content[whole:]
        self._give(content[:whole])

    def finish(self) -> None:
        """Write what waits for the rest of its line: it does not come."""
        self._give(self._held)
        self._held = b""

    def _end_of(self, chunk: FileChunk) -> int:
        return max(chunk.next, self.offset + len(chunk.content))  # old agents do not say `next`

    def _jump(self, text: str) -> None:
        """Let what follows begin a line, and not end another."""
        self._held = b""
        if self._is_within_line:
            self._give(b"\n")
        self._warn(text)

    def _give(self, content: bytes) -> None:
        if content:
            self._is_within_line = not content.endswith(b"\n")
            self._write(content)
