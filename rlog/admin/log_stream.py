"""Serve a log's snapshot and committed entries to operators, and compact the log on request."""

from collections.abc import Callable

from protocol.errors import CorruptLog
from protocol.messages.operator import (
    EntriesPart,
    Failed,
    LogEntry,
    ReadEntries,
    ReadSnapshot,
    SnapshotPart,
)
from rlog.admin.compact_online import OnlineCompactor, Outcome
from rlog.admin.log_tail import Caller, LogTail, Send
from rlog.replicated_log import ReplicatedLog

ENTRIES_BYTES = 256 << 10  # Per response. The first entry is always included.


class LogCopier:
    """Serve one member's log. Committed data can be read from any replica."""

    def __init__(self, log: ReplicatedLog, cluster: str, clock_ns: Callable[[], int]) -> None:
        self._log, self._cluster, self._clock_ns = log, cluster, clock_ns
        self._compactor = OnlineCompactor(log)
        self._tail = LogTail(self._answer_entries)
        log.on_committed = self._tail.touch

    def compact(self, done: Callable[[Outcome], None]) -> None:
        """Take a snapshot now and drop the entries that it covers."""
        self._compactor.begin(done)

    def answer(self, request: ReadSnapshot | ReadEntries, caller: Caller, send: Send) -> None:
        """Respond to a read. A request for entries may wait until more are committed."""
        if isinstance(request, ReadEntries):
            self._tail.answer(request, caller, send)
            return
        try:
            send(self._answer_snapshot(request))
        except CorruptLog as error:
            send(Failed(request.call, "CORRUPT_LOG", str(error)))

    def forget(self, caller: Caller) -> None:
        """Drop the pending requests of a closed connection."""
        self._tail.forget(caller)

    def _answer_snapshot(self, request: ReadSnapshot) -> SnapshotPart | Failed:
        found = self._log.copy_snapshot(request.offset)
        if found is None:
            text = "a snapshot is being installed; retry or use another member"
            return Failed(request.call, "NOT_NOW", text)
        snapshot, content = found
        if request.index not in (0, snapshot.index):
            text = f"the snapshot of entry {request.index} was replaced; start again"
            return Failed(request.call, "COMPACTED", text)
        return SnapshotPart(
            call=request.call,
            index=snapshot.index,
            term=snapshot.term,
            configuration_index=snapshot.configuration_index,
            voters=snapshot.voters or self._log.configuration.voters,
            size_bytes=snapshot.size,
            crc=snapshot.crc,
            content=content,
            log_term=self._log.term,
            committed=self._log.committed,
            cluster=self._cluster,
            stamp_ns=self._clock_ns(),
        )

    def _answer_entries(self, request: ReadEntries) -> EntriesPart | Failed:
        held = self._log.held
        if held is None:
            text = "this member is not active; retry or use another member"
            return Failed(request.call, "NOT_NOW", text)
        first, committed = held
        if 0 < request.first < first:
            text = f"entry {request.first} was compacted; the first retained entry is {first}"
            return Failed(request.call, "COMPACTED", text)
        try:
            entries = self._log.copy_entries(request.first, request.last, ENTRIES_BYTES)
        except CorruptLog as error:
            return Failed(request.call, "CORRUPT_LOG", str(error))
        found = tuple(LogEntry(each.index, each.term, each.command) for each in entries or ())
        return EntriesPart(request.call, found, first, committed)
