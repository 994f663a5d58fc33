"""Turns: how much of what arrives is handled before the event loop does something else."""

import asyncio
from collections import deque
from collections.abc import Callable

TURN_BYTES = 64 << 10  # of frames handled in one turn: some 20 ms of a master's work
FRAME_BYTES_MIN = 256  # what a frame counts at least: a small one takes its time too


class Turns:
    """Shares each turn of the event loop among many peers, in the order in which they came.

    Thousands of agents speak at once when they meet a new leader. It must go on telling the other
    masters that it leads in between, or they elect the next one, and all agents speak again.
    """

    def __init__(self, turn_bytes: int = TURN_BYTES) -> None:
        self._turn_bytes = self._left = turn_bytes
        self._waiting: deque[Callable[[], None]] = deque()
        self._is_next_due = False

    @property
    def has_room(self) -> bool:
        """Whether another frame may be handled in this turn."""
        return self._left > 0

    def charge(self, size_bytes: int) -> None:
        """Count a frame that was handled."""
        self._left -= max(size_bytes, FRAME_BYTES_MIN)
        self._want_next()

    def wait(self, go_on: Callable[[], None]) -> None:
        """Call back in a later turn that has room."""
        self._waiting.append(go_on)
        self._want_next()

    def _want_next(self) -> None:
        if not self._is_next_due:
            self._is_next_due = True
            asyncio.get_running_loop().call_soon(self._begin)

    def _begin(self) -> None:
        self._is_next_due = False
        self._left = self._turn_bytes
        for _ in range(len(self._waiting)):
            if not self.has_room:
                break
            self._waiting.popleft()()
        if self._waiting:
            self._want_next()
