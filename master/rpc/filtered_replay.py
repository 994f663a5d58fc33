"""Replays the log for a principal that may not copy it, and returns only what it may see.

A master runs one such replay at a time. It copies the log in small steps, and the dumper then
rebuilds the state in a child process, so that the event loop keeps serving.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import msgspec

from master.core.acl.records import FilePrincipals
from master.core.acl.requirements import Asking, authorize
from master.core.state import State
from master.rpc.replayed_views import view_replayed
from master.rpc.sessions import Connection
from master.state_machine import MasterStateMachine
from protocol.codecs.operator import encode_operator_message
from protocol.errors import CorruptLog, Denied
from protocol.messages.operator import Failed, RecordsPart, ReplayState
from rlog.admin.log_stream import ENTRIES_BYTES
from rlog.apply.replies import reason_of
from rlog.messages import Entry
from rlog.raft.membership import PAYLOAD, kind_of
from rlog.replicated_log import ReplicatedLog
from rlog.snapshots.dump import Dumper, InlineDumper

PART_BYTES = 256 << 10
KEPT_S = 10.0  # How long a result waits for the request for its next part.
ENTRY_COST = 16  # Applying a byte of entries takes about as long as dumping this many bytes.


@dataclass(slots=True)
class _Result:
    peer: Connection
    content: bytes
    timer: asyncio.TimerHandle


class FilteredReplay:
    """Answers `ReplayState`. It keeps at most one result per principal."""

    def __init__(
        self,
        log: ReplicatedLog,
        state: Callable[[], State],
        file: FilePrincipals | None,
        dumper: Dumper | None,
    ) -> None:
        self._log, self._state, self._file = log, state, file
        self._dumper = dumper or InlineDumper()
        self._running: asyncio.Task[None] | None = None
        self._results: dict[str, _Result] = {}

    def answer(self, peer: Connection, request: ReplayState) -> None:
        if refused := authorize(Asking(self._state(), peer.principal, self._file), request):
            _send(peer, Failed(request.call, *reason_of(refused)))
        elif request.offset:
            known = self._results.get(peer.principal)
            if known is not None and known.peer is peer:
                self._send_part(peer, request, known.content)
            else:
                _send(peer, Failed(request.call, "NOT_NOW", "the replay was discarded; try again"))
        elif self._running is not None and not self._running.done():
            _send(peer, Failed(request.call, "OVERLOADED", "another replay is in progress"))
        else:
            self._running = asyncio.get_running_loop().create_task(self._replay(peer, request))

    def stop(self) -> None:
        if self._running is not None:
            self._running.cancel()

    async def _replay(self, peer: Connection, request: ReplayState) -> None:
        try:
            content, index = await self._read_snapshot()
            entries = await self._read_entries(index, request.until_index)
            asking = Asking(self._state(), peer.principal, self._file)
            cost = len(content) + ENTRY_COST * sum(len(each.command) for each in entries)
            rebuild = partial(_rebuild, asking, content, index, entries, request.until_ns)
            self._send_part(peer, request, await self._run(rebuild, cost))
        except Denied as error:
            _send(peer, Failed(request.call, error.code, error.text))
        except CorruptLog as error:
            _send(peer, Failed(request.call, "CORRUPT_LOG", str(error)))

    async def _read_snapshot(self) -> tuple[bytes, int]:
        content, index = bytearray(), None
        while True:
            found = self._log.copy_snapshot(len(content))
            if found is None or index not in (None, found[0].index):
                raise Denied("NOT_NOW", "the log was compacted while it was read; try again")
            index = found[0].index
            content += found[1]
            if len(content) >= found[0].size or not found[1]:
                return bytes(content), index
            await asyncio.sleep(0)

    async def _read_entries(self, after: int, until: int) -> list[Entry]:
        last = until or self._log.committed
        if last > self._log.committed:
            raise Denied("OUT_OF_RANGE", f"the log ends at entry {self._log.committed}")
        if last < after:
            raise Denied("OUT_OF_RANGE", f"the log begins with the snapshot of entry {after}")
        entries: list[Entry] = []
        while after < last:
            found = self._log.copy_entries(after + 1, last, ENTRIES_BYTES)
            if not found:
                raise Denied("NOT_NOW", "the log was compacted while it was read; try again")
            entries += found
            after = found[-1].index
            await asyncio.sleep(0)
        return entries

    async def _run(self, rebuild: Callable[[], bytes], cost: int) -> bytes:
        woken, content = asyncio.Event(), bytearray()
        dump = self._dumper.begin(rebuild, cost, woken.set)
        try:
            while not dump.failure:
                while dump.is_ready:
                    content += b"".join(dump.take(1))
                if dump.metadata is not None and len(content) >= dump.metadata.size:
                    return bytes(content)
                await woken.wait()
                woken.clear()
        finally:
            dump.close()
        raise Denied("INTERNAL", f"the replay failed: {dump.failure}")

    def _send_part(self, peer: Connection, request: ReplayState, content: bytes) -> None:
        if known := self._results.pop(peer.principal, None):
            known.timer.cancel()
        end = request.offset + min(PART_BYTES, peer.payload_bytes_max // 2)
        is_more = end < len(content)
        if is_more:
            timer = asyncio.get_running_loop().call_later(KEPT_S, self._results.pop, peer.principal)
            self._results[peer.principal] = _Result(peer, content, timer)
        part = content[request.offset : end]
        _send(peer, RecordsPart(request.call, part, str(end) if is_more else ""))


def _rebuild(
    asking: Asking, content: bytes, index: int, entries: list[Entry], until_ns: int
) -> bytes:
    """Apply the entries up to the time `until_ns`, if it is set, and return the encoded views."""
    machine = MasterStateMachine()
    state = machine.load(content) if index else machine.empty()
    for entry in (each for each in entries if kind_of(each.command) == PAYLOAD):
        stamp_ns, events = machine.decode(entry.command[1:])
        if 0 < until_ns < stamp_ns:
            break
        state.now_ns, index = stamp_ns, entry.index
        for event in events:
            machine.apply(state, event)
    return msgspec.msgpack.encode(view_replayed(asking, state, index))


def _send(peer: Connection, answer: RecordsPart | Failed) -> None:
    if peer.is_open:
        peer.send(encode_operator_message(answer))
