"""A member's log made short while it works: a snapshot now, and no entries that it covers."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

from protocol.errors import Overloaded, QuorateError, TimedOut, Unavailable
from rlog.raft.node import Raft
from rlog.replicated_log import ReplicatedLog

POLL_S = 0.05  # between looks whether it is done
PATIENCE_S = 600.0  # the state is written down beside everything else


@dataclass(frozen=True, slots=True)
class Cleared:
    """What has come of it."""

    index: int  # of the snapshot
    size_bytes: int  # the same
    dropped: int  # entries
    kept: int
    used_bytes: int  # of the file, which keeps its size and fills what has become free


Outcome = Cleared | QuorateError


class Clearing:
    """Makes one member's log short when an operator asks, once at a time."""

    def __init__(self, replicated: ReplicatedLog) -> None:
        self._log = replicated
        self._task: asyncio.Task[None] | None = None

    def begin(self, done: Callable[[Outcome], None]) -> None:
        """Have `done` called with what has come of it, or with why nothing has."""
        if self._task is not None:
            done(Overloaded("the log is being compacted already"))
            return
        self._task = asyncio.get_running_loop().create_task(self._answer(done))

    async def _answer(self, done: Callable[[Outcome], None]) -> None:
        outcome: Outcome
        try:
            outcome = await self._clear()
        except QuorateError as error:
            outcome = error
        self._task = None
        done(outcome)

    async def _clear(self) -> Cleared:
        """Raises: Unavailable, TimedOut."""
        raft, loop = self._open(), asyncio.get_running_loop()
        before, until_s = raft.storage.first, loop.time() + PATIENCE_S
        index = raft.compact_all()
        self._log.kick()
        while raft.storage.base_index < index or raft.storage.is_flushing:
            if loop.time() > until_s:
                raise TimedOut(f"no snapshot of entry {index} is on disk after {PATIENCE_S:g} s")
            await asyncio.sleep(POLL_S)
            raft = self._open()
        storage, health = raft.storage, self._log.health()
        return Cleared(
            index=storage.snapshot.index,
            size_bytes=storage.snapshot.size,
            dropped=storage.first - before,
            kept=storage.last - storage.base_index,
            used_bytes=0 if health is None else health.used_bytes,
        )

    def _open(self) -> Raft:
        raft = self._log.raft
        if raft is None:
            raise Unavailable("the log is closed: the disk is full, or the member stops")
        return raft
