"""Pace the TLS handshakes of a server, so that thousands of agents cannot stall its event loop."""

import asyncio
import time
from collections import deque
from typing import Protocol

TURN_S = 0.005  # The time for handshakes in one event-loop iteration.
# Clients give up after 5 s. Answering them later would waste the time that the others need.
WAIT_S_MAX = 3.0
DEFER_S_MAX = 0.05  # A steady flow of new connections delays the agents' turn by at most this.


class QueuedHandshake(Protocol):
    """A connection on which messages of the TLS handshake have arrived."""

    def advance_tls(self) -> None:
        """Process the messages."""

    def shed(self) -> None:
        """Close the connection without the cost of a handshake. The client retries later."""


class HandshakeQueue:
    """Runs handshakes in order of arrival, but those of agents after all others.

    A restarted master thus reaches its Raft peers at once, although every agent is connecting.
    """

    def __init__(self) -> None:
        self._urgent: deque[tuple[float, QueuedHandshake]] = deque()
        self._agents: deque[tuple[float, QueuedHandshake]] = deque()
        self._is_accepting = False
        self._agents_served_s = 0.0

    def add(self, handshake: QueuedHandshake, *, is_agent: bool) -> None:
        """Run or shed the handshake in a later event-loop iteration."""
        loop = asyncio.get_running_loop()
        if not self._urgent and not self._agents:
            loop.call_soon(self._run)
        (self._agents if is_agent else self._urgent).append((loop.time(), handshake))

    def note_accept(self) -> None:
        """Let the agents' handshakes wait while more connections may be waiting to be accepted.

        uvloop accepts one connection per iteration. With a handshake in each iteration, the backlog
        would build up in the kernel, where it can be neither reordered nor shed.
        """
        self._is_accepting = True

    def _run(self) -> None:
        loop = asyncio.get_running_loop()
        # The loop's clock stands still during an iteration. Simulated connections have no TLS.
        now_s = time.perf_counter()
        are_agents_due = not self._is_accepting or now_s - self._agents_served_s > DEFER_S_MAX
        self._is_accepting = False
        if are_agents_due:
            self._agents_served_s = now_s
        try:
            while queue := self._urgent or (self._agents if are_agents_due else None):
                since_s, handshake = queue.popleft()
                if loop.time() - since_s > WAIT_S_MAX:
                    handshake.shed()
                else:
                    handshake.advance_tls()
                if time.perf_counter() - now_s >= TURN_S:
                    break
        finally:
            if self._urgent or self._agents:
                loop.call_soon(self._run)
