"""Compact a running member's log on demand: take a snapshot and drop the entries that it covers."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

from protocol.errors import Overloaded, QuorateError, TimedOut, Unavailable
from rlog.raft.node import Raft
from rlog.replicated_log import ReplicatedLog

POLL_S = 0.05  # Interval between checks for completion.
TIMEOUT_S = 600.0  # The snapshot is written in the background and can take minutes.


@dataclass(frozen=True, slots=True)
class CompactionResult:
    """The result of a compaction."""

    index: int  # The snapshot's index.
    size_bytes: int  # The snapshot's size.
    dropped: int  # The number of entries dropped.
    kept: int
    used_bytes: int  # Bytes in use within the data file. The file itself does not shrink.


Outcome = CompactionResult | QuorateError


class OnlineCompactor:
    """Run an operator's compactions of one member's log, one at a time."""

    def __init__(self, replicated: ReplicatedLog) -> None:
        self._log = replicated
        self._task: asyncio.Task[None] | None = None

    def begin(self, done: Callable[[Outcome], None]) -> None:
        """Start a compaction, and call `done` with its result or error."""
        if self._task is not None:
            done(Overloaded("the log is already being compacted"))
            return
        self._task = asyncio.get_running_loop().create_task(self._answer(done))

    async def _answer(self, done: Callable[[Outcome], None]) -> None:
        outcome: Outcome
        try:
            outcome = await self._compact()
        except QuorateError as error:
            outcome = error
        self._task = None
        done(outcome)

    async def _compact(self) -> CompactionResult:
        """Compact the log and wait until that is on disk. Raises: Unavailable, TimedOut."""
        raft, loop = self._open(), asyncio.get_running_loop()
        before, until_s = raft.storage.first, loop.time() + TIMEOUT_S
        index = raft.compact_all()
        self._log.kick()
        while raft.storage.base_index < index or raft.storage.is_flushing:
            if loop.time() > until_s:
                raise TimedOut(f"no snapshot of entry {index} is on disk after {TIMEOUT_S:g} s")
            await asyncio.sleep(POLL_S)
            raft = self._open()
        storage, health = raft.storage, self._log.health()
        return CompactionResult(
            index=storage.snapshot.index,
            size_bytes=storage.snapshot.size,
            dropped=storage.first - before,
            kept=storage.last - storage.base_index,
            used_bytes=0 if health is None else health.used_bytes,
        )

    def _open(self) -> Raft:
        raft = self._log.raft
        if raft is None:
            raise Unavailable("the log is closed: the disk is full, or the member is shutting down")
        return raft
