"""Keep a copy of the cluster's state by following the log of the gateway's own master.

Pages are computed from this copy, so their number and size do not affect the master.
"""

import asyncio
import contextlib
from collections.abc import Iterable
from typing import Protocol

import structlog

from master.core.events import Event
from master.core.state import State
from protocol.errors import QuorateError
from protocol.messages.operator import EntriesPart, Failed, LogEntry, ReadEntries
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import send_over
from quorate.cli.commands.log.log_types import MASTERS
from quorate.cli.commands.log.remote_reader import INDEX_MAX, Compacted, EntryReader
from quorate.cli.commands.log.replay import Replay
from quorate.cli.commands.log.sources import read_snapshot
from quorate.cli.target import CommandError
from quorate.gateway.connections import Connections
from rlog.log import Committed
from rlog.messages import Entry
from rlog.raft.membership import PAYLOAD, kind_of
from rlog.snapshots.gc_freeze import gc_paused
from schedulers.sdk.http.errors import unavailable

WAIT_NS = 2_000_000_000  # The long-poll timeout for new entries.
BATCH_S = 0.1  # Entries collect for this long, unless a request waits for them.
RETRY_S = 0.3
LOAD_WAIT_S = 10.0

log = structlog.get_logger()


async def load_snapshot(client: OperatorClient) -> Replay:
    """Return a replay that starts at the master's snapshot. Raises: Compacted, CommandError."""
    content, index = await read_snapshot(EntryReader(client))
    with gc_paused(len(content)):
        return Replay(MASTERS, content if index else None, index)


def apply_entries(replay: Replay, entries: Iterable[Entry | LogEntry]) -> bool:
    """Apply the entries. Return False if the replay's time limit stopped it before the last."""
    for entry in entries:
        if kind_of(entry.command) == PAYLOAD:
            replay.run([Committed(entry.index, entry.term, entry.command[1:])], lambda _: None)
            if replay.index < entry.index:
                return False
        replay.index = entry.index
    return True


def state_of(replay: Replay) -> State:
    assert isinstance(replay.state, State)
    return replay.state


class Observer(Protocol):
    """Follows the changes of a mirror. Its methods must neither block nor raise."""

    def on_event(self, event: Event) -> None:
        """Handle an event that has just been applied."""

    def on_gap(self) -> None:
        """Handle the replacement of the state by a snapshot, which skips events."""


class Mirror:
    """The committed state. `error` says why it is not current, and is empty while it is."""

    def __init__(self, connections: Connections) -> None:
        self._connections = connections
        self._replay = Replay(MASTERS, None, 0)
        self.error = "the gateway is loading the cluster's state"
        self.loaded = asyncio.Event()  # Set once the copy has caught up for the first time.
        self.observers: dict[Observer, None] = {}
        self._advanced, self._is_awaited = asyncio.Event(), asyncio.Event()

    @property
    def state(self) -> State:
        return state_of(self._replay)

    @property
    def index(self) -> int:
        return self._replay.index

    async def wait_until_loaded(self) -> None:
        """Raises: HttpError if the copy does not catch up for the first time soon."""
        if not self.loaded.is_set():
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self.loaded.wait(), LOAD_WAIT_S)
        if not self.loaded.is_set():
            raise unavailable(self.error)

    async def catch_up(self) -> None:
        """Wait until the copy has every change that the leader has committed.

        Raises: Unavailable or CommandError without a leader; HttpError if the copy stays behind.
        """
        leader = await self._connections.leader()
        committed = (await send_over(leader, ReadEntries(), EntriesPart)).committed
        try:
            async with asyncio.timeout(LOAD_WAIT_S):
                while self.index < committed:
                    self._is_awaited.set()
                    self._advanced.clear()
                    await self._advanced.wait()
        except TimeoutError:
            raise unavailable(self.error or "this master lags behind the leader") from None

    async def run(self) -> None:
        """Follow the log until cancelled, and start again from a snapshot after a gap."""
        while True:
            try:
                await self._follow()
            except (QuorateError, CommandError, Compacted) as error:
                reason = str(error) or "it was compacted during the read"
                text = f"the gateway cannot read its master's log: {reason}"
                if text != self.error and self.loaded.is_set():
                    log.warning("the console's state is stale; retrying", reason=reason)
                self.error = text
                await asyncio.sleep(RETRY_S)

    async def _follow(self) -> None:
        replay = self._replay
        if not self.index:
            replay = await load_snapshot(await self._connections.local())
        while True:
            client = await self._connections.local()  # The pool closes a client that looks idle.
            wait_ns = 0 if self.error else WAIT_NS
            request = ReadEntries(first=replay.index + 1, last=INDEX_MAX, wait_ns=wait_ns)
            part = await client.ask(request)
            if isinstance(part, Failed) and part.reason == "COMPACTED":
                replay = await load_snapshot(client)
                continue
            if not isinstance(part, EntriesPart):
                raise CommandError(part.text if isinstance(part, Failed) else "unexpected response")
            apply_entries(replay, part.entries)
            self._advanced.set()
            if replay.index >= part.committed:
                if replay.index:
                    self._adopt(replay)
                self._is_awaited.clear()
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(self._is_awaited.wait(), BATCH_S)

    def _adopt(self, replay: Replay) -> None:
        if replay is not self._replay:
            self._replay, replay.on_event = replay, self._notify
            for observer in tuple(self.observers):
                observer.on_gap()
        self.error = ""
        self.loaded.set()

    def _notify(self, event: Event) -> None:
        for observer in tuple(self.observers):
            observer.on_event(event)
