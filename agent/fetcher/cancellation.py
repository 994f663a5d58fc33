"""Cancels a transfer from another thread by interrupting the operation that it blocks on."""

import socket
import threading
from collections.abc import Callable
from contextlib import suppress

from protocol.errors import QuorateError


class FetchCancelled(QuorateError):
    """The transfer was cancelled."""


class Cancellation:
    """The cancellation token of one transfer. It tracks one blocking operation at a time."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._cancelled = threading.Event()
        self._end: Callable[[], None] | None = None

    def check(self) -> None:
        """Raise FetchCancelled if the transfer was cancelled."""
        if self._cancelled.is_set():
            raise FetchCancelled("cancelled")

    def sleep(self, duration_s: float) -> None:
        """Wait, and raise FetchCancelled as soon as the transfer is cancelled."""
        self._cancelled.wait(duration_s)
        self.check()

    def hold(self, end: Callable[[], None]) -> None:
        """Register the function that aborts the next operation, and abort the previous one.

        Raises: FetchCancelled, after calling `end`, if the transfer is already cancelled.
        """
        with self._lock:
            self._let_go()
            self._end = end
            if self._cancelled.is_set():
                self._let_go()
        self.check()

    def hold_connection(self, connection: socket.socket) -> None:
        """Register a socket to shut down on cancellation. Call this before connecting.

        Raises: FetchCancelled, OSError.
        """
        # A duplicate, so that its number is not reused when the worker closes the socket.
        twin = connection.dup()

        def hang_up() -> None:
            with suppress(OSError):  # It may already be disconnected.
                twin.shutdown(socket.SHUT_RDWR)
            twin.close()

        self.hold(hang_up)

    def cancel(self) -> None:
        """Abort the current operation and make all later ones fail."""
        with self._lock:
            self._cancelled.set()
            self._let_go()

    def release(self) -> None:
        """Abort and unregister the current operation without cancelling the transfer."""
        with self._lock:
            self._let_go()

    def _let_go(self) -> None:
        end, self._end = self._end, None
        if end is not None:
            end()
