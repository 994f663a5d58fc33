"""Reads fsspec URIs through a worker process.

Fsspec file systems hold threads and connections that can be released only by ending the process.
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
STDERR_BYTES_MAX = 1000
BUFFER_BYTES = 64 << 10


class FsspecFile(io.BufferedReader):
    """A remote file for sequential reading. `size` is 0 if it is unknown."""

    def __init__(self, value: str, cancellation: Cancellation) -> None:
        """Start the worker and wait for the file's size.

        Raises: ValueError, OSError, FetchCancelled.
        """
        content = _Content(value, cancellation)
        self.size = content.size
        super().__init__(content, BUFFER_BYTES)


class _Content(io.RawIOBase):
    def __init__(self, value: str, cancellation: Cancellation) -> None:
        super().__init__()
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115 - closed by `close`
        self._process = subprocess.Popen(
            COMMAND, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._stderr
        )
        try:
            cancellation.hold(self._process.kill)
            assert self._process.stdin is not None
            assert self._process.stdout is not None
            self._content: Any = self._process.stdout  # A BufferedReader, although typed as IO.
            # Keep stdin open. The worker exits at EOF, so it does not outlive the agent.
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
        """Read into `buffer`.

        Raises: ValueError if the worker failed before the end of the file.
        """
        count: int = self._content.readinto(buffer)
        if not count:
            self._check_end()
        return count

    def close(self) -> None:
        if not self.closed:
            self._process.kill()
            self._process.__exit__(None, None, None)
            self._stderr.close()
        super().close()

    def _check_end(self) -> None:
        if self._process.wait():
            end = self._stderr.seek(0, io.SEEK_END)
            self._stderr.seek(max(end - STDERR_BYTES_MAX, 0))
            lines = self._stderr.read().decode(errors="replace").splitlines()
            raise ValueError(lines[-1] if lines else "the fsspec worker failed")
