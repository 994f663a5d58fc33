"""Cancellation: ends what a transfer waits for elsewhere, from outside of its thread."""

import socket
import threading
from collections.abc import Callable
from contextlib import suppress

from protocol.errors import QuorateError


class Unwanted(QuorateError):
    """Nobody waits for it any more."""


class Cancellation:
    """Of one transfer. What it waits for is one thing at a time, and ends when it is cancelled."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._is_cancelled = False
        self._end: Callable[[], None] | None = None

    def check(self) -> None:
        """Raises: Unwanted."""
        if self._is_cancelled:
            raise Unwanted("no longer wanted")

    def hold(self, end: Callable[[], None]) -> None:
        """Know how to end what the transfer waits for from now on; ends what it waited for before.

        Raises: Unwanted, having ended it.
        """
        with self._lock:
            self._let_go()
            self._end = end
            if self._is_cancelled:
                self._let_go()
        self.check()

    def hold_connection(self, connection: socket.socket) -> None:
        """The same for a socket, before it is connected. Raises: Unwanted, OSError."""
        twin = connection.dup()  # whose number stays its own when the thread closes the other

        def hang_up() -> None:
            with suppress(OSError):  # it may have ended by itself
                twin.shutdown(socket.SHUT_RDWR)
            twin.close()

        self.hold(hang_up)

    def cancel(self) -> None:
        """Let the transfer end: nothing more is opened for it."""
        with self._lock:
            self._is_cancelled = True
            self._let_go()

    def release(self) -> None:
        """Wait for nothing elsewhere any more."""
        with self._lock:
            self._let_go()

    def _let_go(self) -> None:
        end, self._end = self._end, None
        if end is not None:
            end()
