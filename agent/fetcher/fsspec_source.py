"""Library: what fsspec opens, read by a process of its own.

Its file systems have threads and connections that nobody else can close: they end with the process.
"""

import io
import json
import os
import subprocess
import sys
import tempfile
from typing import Any

from agent.fetcher.cancellation import Cancellation

COMMAND = (sys.executable, "-P", "-m", "agent.fetcher.fsspec_worker")
COMPLAINT_BYTES_MAX = 1000
BUFFER_BYTES = 64 << 10


class LibraryFile(io.BufferedReader):
    """A file somewhere else, read from its beginning to its end; `size` is 0 where nobody knows."""

    def __init__(self, value: str, cancellation: Cancellation) -> None:
        """Raises: ValueError, OSError, Unwanted."""
        content = _Content(value, cancellation)
        self.size = content.size
        super().__init__(content, BUFFER_BYTES)


class _Content(io.RawIOBase):
    def __init__(self, value: str, cancellation: Cancellation) -> None:
        super().__init__()
        self._complaint = tempfile.TemporaryFile()  # noqa: SIM115 - closed with us
        self._process = subprocess.Popen(
            COMMAND, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._complaint
        )
        try:
            cancellation.hold(self._process.kill)
            assert self._process.stdin is not None
            assert self._process.stdout is not None
            self._content: Any = self._process.stdout  # a buffered reader, whatever IO promises
            # It stays open: the process ends with us.
            os.write(self._process.stdin.fileno(), f"{value}\n".encode())
            head = self._content.readline()
            if not head:
                self._check_end()
            self.size = int(json.loads(head)["size"])
        except BaseException:
            self.close()
            raise

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any, /) -> int:
        """Raises: ValueError when there is more that could not be read."""
        count: int = self._content.readinto(buffer)
        if not count:
            self._check_end()
        return count

    def close(self) -> None:
        if not self.closed:
            self._process.kill()
            self._process.__exit__(None, None, None)
            self._complaint.close()
        super().close()

    def _check_end(self) -> None:
        if self._process.wait():
            end = self._complaint.seek(0, io.SEEK_END)
            self._complaint.seek(max(end - COMPLAINT_BYTES_MAX, 0))
            lines = self._complaint.read().decode(errors="replace").splitlines()
            raise ValueError(lines[-1] if lines else "it cannot be read any further")
