"""What became of reads that wait for proof, told to a few at a time."""

import asyncio
from collections import deque
from collections.abc import Iterable

import structlog

from rlog.raft.read_index import Then

READS_PER_TURN = 8  # the dearest take three milliseconds each

log = structlog.get_logger()


class Proofs:
    """Owns the answers that are due: heartbeats and everybody else have their turn in between."""

    def __init__(self) -> None:
        self._due: deque[tuple[Then, bool]] = deque()
        self._is_going_on = False

    def tell(self, more: Iterable[tuple[Then, bool]] = ()) -> None:
        """Give some answers now, after those that were due before, and the others soon."""
        self._due += more
        for _ in range(min(READS_PER_TURN, len(self._due))):
            then, is_proven = self._due.popleft()
            try:
                then(is_proven)
            except Exception:
                log.exception("a callback of a read failed")
        if self._due and not self._is_going_on:
            self._is_going_on = True
            asyncio.get_running_loop().call_soon(self._go_on)

    def _go_on(self) -> None:
        self._is_going_on = False
        self.tell()
