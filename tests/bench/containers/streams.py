"""A sender and a receiver that saturate a connection."""

import contextlib
import socket
import time

CHUNK_BYTES = 1 << 16
SETTLE_S, LASTS_S = 0.5, 3.0  # what may go at once after a pause is over by then


def send(link: socket.socket) -> None:
    """Send until the other end has had enough."""
    with link, contextlib.suppress(OSError):
        while True:
            link.sendall(bytes(CHUNK_BYTES))


def count(link: socket.socket) -> float:
    """Return how many bits a second come, once that is steady."""
    with link:
        _receive(link, SETTLE_S)
        begin_s = time.monotonic()
        total_bytes = _receive(link, LASTS_S)
        return total_bytes * 8 / (time.monotonic() - begin_s)


def _receive(link: socket.socket, lasts_s: float) -> int:
    total_bytes, end_s = 0, time.monotonic() + lasts_s
    while time.monotonic() < end_s:
        total_bytes += len(link.recv(CHUNK_BYTES))
    return total_bytes
