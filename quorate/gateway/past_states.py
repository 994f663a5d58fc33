"""Rebuild the state of an earlier moment from the master's snapshot and log."""

import asyncio
from dataclasses import dataclass

from master.core.state import State
from protocol.messages.operator import ListMasters, Masters
from quorate.cli.client import send_over
from quorate.cli.commands.log.log_types import MASTERS
from quorate.cli.commands.log.remote_reader import Compacted, EntryReader
from quorate.cli.commands.log.replay import Replay
from quorate.cli.output.durations import format_time
from quorate.gateway.connections import Connections
from quorate.gateway.mirror import apply_entries, load_snapshot, state_of
from rlog.raft.membership import PAYLOAD, kind_of
from schedulers.sdk.http.errors import HttpError, unavailable

STATES_MAX = 2  # Each needs as much memory as the master's state.
IDLE_S = 300.0


@dataclass(slots=True)
class _Cached:
    replay: Replay
    until_ns: int  # The state is valid from its own timestamp to this time.
    used_s: float = 0.0


class PastStates:
    """Caches a few replays. A later moment continues one, and an earlier moment starts anew."""

    def __init__(self, connections: Connections) -> None:
        self._connections = connections
        self._cached: list[_Cached] = []  # The most recently used is last.
        self._lock = asyncio.Lock()
        self._earliest = (-1, 0)  # The index of a snapshot, and the first moment after it.

    async def earliest_ns(self) -> int:
        """Return the first moment that can be shown, or 0 if no entry follows the snapshot."""
        client = await self._connections.local()
        index = (await send_over(client, ListMasters(), Masters)).masters[0].snapshot_index
        if index != self._earliest[0]:
            reader = EntryReader(client)
            async for entry in reader.read(index + 1, (await reader.bounds()).committed):
                if kind_of(entry.command) == PAYLOAD:
                    self._earliest = index, MASTERS.machine.decode(entry.command[1:])[0]
                    break
            else:
                return 0
        return self._earliest[1]

    async def at(self, moment_ns: int) -> tuple[State, int]:
        """Return the state at a moment with its log index. It is valid until the next `await`.

        Raises: HttpError if the log no longer reaches back to that moment.
        """
        async with self._lock:
            try:
                cached = await self._find(moment_ns)
            except Compacted:
                self._cached.clear()
                raise unavailable("the log was compacted during the replay; try again") from None
        cached.used_s = asyncio.get_running_loop().time()
        return state_of(cached.replay), cached.replay.index

    def drop_idle(self) -> None:
        now_s = asyncio.get_running_loop().time()
        self._cached = [each for each in self._cached if now_s - each.used_s < IDLE_S]

    async def _find(self, moment_ns: int) -> _Cached:
        earlier = [each for each in self._cached if each.replay.state.now_ns <= moment_ns]
        cached = max(earlier, key=lambda each: each.replay.index, default=None)
        if cached is not None:
            self._cached.remove(cached)
        if cached is None or cached.until_ns < moment_ns:
            start = None if cached is None else cached.replay
            cached = _Cached(await self._replay(start, moment_ns), moment_ns)
        self._cached.append(cached)
        return cached

    async def _replay(self, replay: Replay | None, moment_ns: int) -> Replay:
        client = await self._connections.local()
        reader = EntryReader(client)
        bounds = await reader.bounds()
        if replay is None or replay.index + 1 < bounds.first:
            if moment_ns < (earliest_ns := await self.earliest_ns()):
                raise _too_early(earliest_ns)
            del self._cached[: 1 - STATES_MAX]
            replay = await load_snapshot(client)
            if replay.state.now_ns > moment_ns:
                raise _too_early(replay.state.now_ns)
        replay.until_ns = moment_ns
        async for entry in reader.read(replay.index + 1, bounds.committed):
            if not apply_entries(replay, [entry]):
                break
        return replay


def _too_early(earliest_ns: int) -> HttpError:
    since = format_time(earliest_ns)
    return HttpError(410, f"the log retains the states since {since}; choose a later time")
