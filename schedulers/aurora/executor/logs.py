"""The executor's own log, and the destinations of the output of processes."""

import contextlib
import os
import sys
import threading
import time

from schedulers.aurora.executor.plan import Logger, RotatePolicy

CHUNK_BYTES = 64 << 10
APPEND = os.O_WRONLY | os.O_CREAT | os.O_APPEND


def note(text: str) -> None:
    """Write a line to the task's standard error."""
    stamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    with contextlib.suppress(OSError):  # A full disk must not end the executor.
        os.write(sys.stderr.fileno(), f"{stamp} executor: {text}\n".encode())


def open_output(logger: Logger, path: str, console: int) -> tuple[int, threading.Thread | None]:
    """Return a descriptor for a process to write to, and the thread that copies from it, if any.

    The caller closes the descriptor. Raises: OSError.
    """
    if logger.destination == "none":
        return os.open(os.devnull, os.O_WRONLY), None
    if logger.destination == "console":
        return os.dup(console), None
    os.makedirs(os.path.dirname(path), exist_ok=True)
    if logger.destination == "file" and logger.mode == "standard":
        return os.open(path, APPEND, 0o644), None
    file = LogFile(path, logger.rotate if logger.mode == "rotate" else None)
    source, sink = os.pipe()
    echo = console if logger.destination == "both" else None
    thread = threading.Thread(target=_copy, args=(source, file, echo), daemon=True)
    thread.start()
    return sink, thread


class LogFile:
    """A file that is renamed to `.1`, `.2` and so on when it reaches the policy's size."""

    def __init__(self, path: str, policy: RotatePolicy | None) -> None:
        self._path, self._policy, self._size = path, policy, 0
        self._descriptor = os.open(path, APPEND, 0o644)

    def write(self, data: bytes) -> None:
        """Append the data. Raises: OSError."""
        while data:
            if self._policy and self._size >= self._policy.log_size:
                self._rotate(self._policy.backups)
            room = self._policy.log_size - self._size if self._policy else len(data)
            written = os.write(self._descriptor, data[:room])
            self._size += written
            data = data[written:]

    def close(self) -> None:
        """Close the file."""
        os.close(self._descriptor)

    def _rotate(self, backups: int) -> None:
        names = [self._path, *(f"{self._path}.{number + 1}" for number in range(backups))]
        for index in reversed(range(backups)):
            with contextlib.suppress(FileNotFoundError):
                os.replace(names[index], names[index + 1])
        descriptor = os.open(self._path, APPEND | os.O_TRUNC, 0o644)
        os.close(self._descriptor)
        self._descriptor, self._size = descriptor, 0


def _copy(source: int, file: LogFile, echo: int | None) -> None:
    """Copy until the pipe closes. Output that cannot be written is dropped, so no writer blocks."""
    while data := os.read(source, CHUNK_BYTES):
        with contextlib.suppress(OSError):
            file.write(data)
        with contextlib.suppress(OSError):
            while echo is not None and data:
                data = data[os.write(echo, data) :]
    os.close(source)
    file.close()
