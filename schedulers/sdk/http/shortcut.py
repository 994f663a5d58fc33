"""Answer repeated POST requests of a connection without the HTTP parser and the application.

A Mesos scheduler sends one request per status update, and h11 and ASGI cost several times as much
as the call itself. A handler can therefore offer a function for the connection's next requests. It
gets only a request whose head equals the handled one byte for byte, except for the body's length.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import h11
from starlette.requests import Request
from uvicorn.protocols.http.h11_impl import H11Protocol

# Takes a body. It returns True for a 202, or False, without any effect, for the usual handling.
Shortcut = Callable[[bytes], bool]

VALID_S = 1.0  # The next request is then authenticated again.
BODY_BYTES_MAX = 64 << 10
ACCEPTED = b"HTTP/1.1 202 Accepted\r\ncontent-length: 0\r\n\r\n"
_INSTALL = "quorate.install_shortcut"  # A key of the ASGI scope.
_LENGTH_HEADER = re.compile(rb"\r\ncontent-length: ([0-9]+)(?=\r\n)", re.IGNORECASE)
_FRAMING_HEADERS = (b"content-length", b"transfer-encoding", b"expect", b"upgrade")


@dataclass(frozen=True, slots=True)
class _Installed:
    head: re.Pattern[bytes]  # Its group is the body's length.
    shortcut: Shortcut
    expires_s: float


def offer_shortcut(request: Request, shortcut: Shortcut) -> None:
    """Offer a shortcut for the requests that repeat this one, which has been authenticated."""
    framing = [name for name, _ in request.scope["headers"] if name in _FRAMING_HEADERS]
    if framing == [b"content-length"] and (install := request.scope.get(_INSTALL)):
        install(shortcut)


class ShortcutProtocol(H11Protocol):
    """Uses a shortcut only between requests, so responses stay in order."""

    _installed: _Installed | None = None
    _held = b""  # Received, and not yet given to h11.

    def data_received(self, data: bytes) -> None:
        data, self._held = self._held + data, b""
        if self._installed and self.conn.their_state is h11.DONE:  # A response is in progress.
            self._held = data
            self.flow.pause_reading()
            return
        if self.conn.their_state is not h11.IDLE or self.conn.trailing_data[0]:
            super().data_received(data)
        elif data := self._serve_repeats(data):
            before = self.scope
            super().data_received(data)
            head, separator, _ = data.partition(b"\r\n\r\n")
            if self.scope is not before and separator and head.count(b"\n") == head.count(b"\r\n"):
                self.scope[_INSTALL] = partial(self._install, head + separator)  # type: ignore[literal-required]

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if self._held and not self.transport.is_closing():
            self.data_received(b"")

    def _install(self, head: bytes, shortcut: Shortcut) -> None:
        if length := _LENGTH_HEADER.search(head):
            before, after = re.escape(head[: length.start(1)]), re.escape(head[length.end(1) :])
            pattern = re.compile(before + rb"([0-9]{1,9})" + after)
            self._installed = _Installed(pattern, shortcut, self.loop.time() + VALID_S)

    def _serve_repeats(self, data: bytes) -> bytes:
        """Serve the leading requests that the shortcut accepts, and return the input for h11."""
        if (installed := self._installed) is None:
            return data
        is_usable = self.loop.time() < installed.expires_s and not self.flow.write_paused
        start = served = 0
        stop = len(data)  # Of the input for h11.
        while (head := installed.head.match(data, start)) and int(head[1]) <= BODY_BYTES_MAX:
            end = head.end() + int(head[1])
            if end > len(data):
                stop = start  # Wait for the rest of the body.
                break
            if not (is_usable and installed.shortcut(data[head.end() : end])):
                stop = end
                break
            start, served = end, served + 1
        if served:
            self.transport.write(ACCEPTED * served)
        self._held = data[stop:]
        return data[start:stop]
