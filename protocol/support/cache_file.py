"""A small file that a daemon rewrites often and can start without."""

import asyncio
import contextlib
import threading
from pathlib import Path

import structlog

from protocol.support.private_files import open_private

log = structlog.get_logger()


class CacheFile:
    """Replaces a file atomically, without fsync, so that it survives the process but not the host.

    A failed write removes the file, because stale content is worse than none.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._lock = threading.Lock()
        self._is_failing = False

    def read(self) -> bytes:
        """Return the content, which is empty if the file is missing or unreadable."""
        try:
            return self._path.read_bytes()
        except OSError:
            return b""

    async def save(self, content: bytes) -> None:
        """Replace the content without blocking the event loop."""
        await asyncio.get_running_loop().run_in_executor(None, self.write, content)

    def write(self, content: bytes) -> None:
        """Replace the content. Only the first of several consecutive failures is logged."""
        partial = self._path.with_suffix(".tmp")
        with self._lock:
            try:
                with open(partial, "wb", opener=open_private) as file:
                    file.write(content)
                partial.replace(self._path)
            except OSError as error:
                if not self._is_failing:
                    log.warning("cannot save counters", file=str(self._path), reason=str(error))
                self._is_failing = True
                for path in (partial, self._path):
                    with contextlib.suppress(OSError):
                        path.unlink()
            else:
                self._is_failing = False
