"""Read and verify a member's data directory without changing it, even while it is in use."""

import contextlib
import zlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from protocol.errors import CorruptLog, DamagedLog
from rlog.log import Committed
from rlog.messages import Entry
from rlog.raft.membership import CONFIGURATION, PAYLOAD, is_known, kind_of, members_of
from rlog.storage.integrity.lmdb_pages import check_pages
from rlog.storage.rows import (
    INDEX,
    Identity,
    MemberState,
    Position,
    Snapshot,
    check_content,
    unpack_entry,
)
from rlog.storage.tables import Tables, open_tables

FINDINGS_MAX = 100  # The number of findings reported per log. A longer list would not help.


@dataclass(frozen=True, slots=True)
class LogSummary:
    """The metadata of a stored log, which holds the entries from `first` to `last`."""

    identity: Identity
    initial_voters: tuple[str, ...]
    position: Position
    snapshot: Snapshot
    member_state: MemberState
    last: int
    used_bytes: int

    @property
    def is_replicated(self) -> bool:
        """Whether the log belongs to a Raft member rather than to a `LocalLog`."""
        return bool(self.initial_voters or self.member_state.cluster_id)

    @property
    def first(self) -> int:
        """The index of the first entry."""
        return self.position.base_index + 1

    @property
    def entries(self) -> int:
        """The number of entries."""
        return self.last - self.position.base_index


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem found in a stored log."""

    text: str
    is_damage: bool = True  # False if the data is intact but this version cannot use it.

    def __str__(self) -> str:
        return self.text


class ReadOnlyLog:
    """A consistent view of a stored log. Concurrent writes are not visible."""

    def __init__(self, tables: Tables, txn: Any) -> None:
        """Raises: CorruptLog if the metadata cannot be read."""
        self._tables, self._txn = tables, txn
        self.modified_ns = tables.modified_ns
        tables.check_keys(txn)
        identity = tables.identity(txn)
        if identity is None:
            raise CorruptLog("the log was never started: it has no owner")
        position = tables.position(txn)
        last = tables.last(txn)
        self.summary = LogSummary(
            identity=identity,
            initial_voters=tables.initial_voters(txn),
            position=position,
            snapshot=tables.snapshot(txn),
            member_state=tables.member_state(txn),
            last=position.base_index if last is None else last,
            used_bytes=tables.used_bytes,
        )

    @cached_property
    def committed(self) -> int:
        """The highest index that is known to be committed.

        For a sole voter this is its last entry. A cluster may have committed more than this member
        recorded.

        Raises: CorruptLog.
        """
        summary = self.summary
        voters = summary.snapshot.voters if summary.snapshot.index else summary.initial_voters
        for entry in self.entries(summary.snapshot.index + 1, summary.last):
            if kind_of(entry.command) == CONFIGURATION:
                voters, _ = members_of(entry.command)
        is_sole = voters == (summary.identity.name,)
        return summary.last if is_sole else summary.position.committed

    def entries(self, first: int, last: int) -> Iterator[Entry]:
        """Yield the entries from `first` to `last` inclusive. Raises: CorruptLog."""
        expected = first
        for key, row in self._tables.rows(self._txn, first):
            if expected > last:
                return
            yield unpack_entry(expected, row if key == INDEX.pack(expected) else None)
            expected += 1
        if expected <= last:
            raise DamagedLog(f"entry {expected} is missing")

    def payloads(self, last: int) -> Iterator[Committed]:
        """Yield the payloads after the snapshot, up to the entry `last`. Raises: CorruptLog."""
        for entry in self.entries(self.summary.snapshot.index + 1, last):
            if kind_of(entry.command) == PAYLOAD:
                yield Committed(entry.index, entry.term, entry.command[1:])

    def snapshot_chunks(self) -> Iterator[bytes]:
        """Yield the chunks of the snapshot without verifying them."""
        return self._tables.chunks(self._txn, self.summary.snapshot)

    def snapshot_content(self) -> bytes | None:
        """Return the verified content of the snapshot, or None. Raises: CorruptLog."""
        snapshot = self.summary.snapshot
        if not snapshot.index:
            return None
        content = b"".join(self.snapshot_chunks())
        if not check_content(snapshot, content):
            raise DamagedLog(f"the snapshot of entry {snapshot.index} fails its checksum")
        return content

    def check(self, on_entry: Callable[[int], None] = lambda index: None) -> Iterator[Finding]:
        """Read the whole log and yield its problems. `on_entry` receives each entry's index."""
        if error := check_pages(self._tables.path, self._txn.id()):
            yield Finding(error)
        yield from self._check_summary()
        yield from self._check_snapshot()
        expected, term = self.summary.first, self.summary.position.base_term
        for key, row in self._tables.rows(self._txn, 0):
            found = INDEX.unpack(key)[0] if len(key) == INDEX.size else None
            if found is None or found < expected:
                yield Finding(f"a row under the key {key.hex()} is not an entry of this log")
                continue
            if found > expected:
                yield _missing(expected, found - 1)
            try:
                entry = unpack_entry(found, row)
            except CorruptLog as error:
                yield Finding(str(error))
            else:
                yield from self._check_entry(entry, term)
                term = entry.term
            expected = found + 1
            on_entry(found)

    def _check_summary(self) -> Iterator[Finding]:
        summary, position = self.summary, self.summary.position
        if summary.last < position.committed:
            yield _missing(summary.last + 1, position.committed)
        if not position.base_index <= summary.snapshot.index <= position.committed:
            yield Finding(
                f"the snapshot of entry {summary.snapshot.index} does not line up with the entries "
                f"{summary.first} to {position.committed}"
            )

    def _check_snapshot(self) -> Iterator[Finding]:
        snapshot, size, crc = self.summary.snapshot, 0, 0
        for chunk in self.snapshot_chunks() if snapshot.index else ():
            size, crc = size + len(chunk), zlib.crc32(chunk, crc)
        if (size, crc) != (snapshot.size, snapshot.crc):
            yield Finding(f"the snapshot of entry {snapshot.index} fails its checksum")
        try:
            self._tables.checksums(self._txn, snapshot)
        except CorruptLog as error:
            yield Finding(str(error))

    def _check_entry(self, entry: Entry, previous_term: int) -> Iterator[Finding]:
        if not previous_term <= entry.term <= self.summary.position.term:
            yield Finding(
                f"entry {entry.index} has term {entry.term}, out of order after "
                f"term {previous_term} (the current term is {self.summary.position.term})"
            )
        if not is_known(entry.command):
            text = f"entry {entry.index} has a kind that this version does not know"
            yield Finding(text, is_damage=False)


@contextlib.contextmanager
def open_readonly(directory: str) -> Iterator[ReadOnlyLog]:
    """Open the log in a directory for reading. Raises: Broken, CorruptLog."""
    with open_tables(directory) as (tables, txn):
        try:
            stored = ReadOnlyLog(tables, txn)
        except CorruptLog as error:
            raise type(error)(f"{directory}: {error}") from error
        yield stored


def _missing(first: int, last: int) -> Finding:
    if first == last:
        return Finding(f"entry {first} is missing")
    return Finding(f"entries {first} to {last} are missing")
