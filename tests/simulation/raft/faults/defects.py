"""The defects of unmodified pysyncobj, reproduced in Quorate's Raft classes."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from rlog.messages import Entry, InstallSnapshot, Vote
from rlog.raft.progress import Progress
from rlog.storage.lmdb_store import Store
from rlog.storage.log_buffer import READ_BYTES, LogBuffer, WriteJob
from rlog.storage.rows import pack_written


def count_votes(self: Any, vote: Vote, voter: str) -> bool:
    """Count votes instead of voters."""
    self._votes |= {f"{voter}, vote {len(self._votes)}"}
    return len(self._votes) >= int(self.configuration.majority)


def stand_at_once(self: Any, *, is_forced: bool = False) -> None:
    """Ask for votes in a new term without knowing whether anybody would give one."""
    self._reset_election_timer()
    if self._may_campaign():
        self._become_candidate(is_forced=is_forced)
    else:
        self._skip_election()


def believe_all_answer(self: Any) -> list[str]:
    """Lead until somebody says that it is over."""
    return [self.name, *self._progress]


def acknowledge_unloaded(self: Any, name: str, message: InstallSnapshot, offset: int) -> None:
    """Say that a snapshot is in place that turned out to be spoiled."""
    is_spoiled = message.index > self.committed
    answer = self._make_ack if is_spoiled else self._make_received
    self._send_when_durable(name, answer(message, message.index if is_spoiled else offset))


def back_off_for_each(self: Progress, previous: int, hint: int) -> None:
    """Go back by one entry for each rejection, and send a whole pipeline from there again."""
    self.next = max(self.match + 1, previous)
    self.is_probing = False
    self._in_flight.clear()
    self._in_flight_bytes = 0


def compact_in_place(
    original: Callable[[Store, WriteJob], None],
) -> Callable[[Store, WriteJob], None]:
    """Empty the journal, and add again what is to stay."""

    def write(self: Store, job: WriteJob) -> None:
        if job.position.base_index != self._written_base:
            entries = self._tables.entries
            with self._env.begin(write=True) as txn:
                kept = list(txn.cursor(entries))
                txn.drop(entries, delete=False)
                txn.put(b"written", pack_written(txn.id()), db=self._tables.meta)
            with self._env.begin(write=True) as txn:
                txn.cursor(entries).putmulti(kept, append=True)
        original(self, job)

    return write


def apply_again(original: Callable[[Any], None]) -> Callable[[Any], None]:
    """Move on only when all clients took their answers; here each raises over its own."""

    def apply(self: Any) -> None:
        applied, waiting = self.applied, len(self.reader.waiting)
        original(self)
        if len(self.reader.waiting) < waiting:
            self.applied = applied

    return apply


def cut_short(original: Callable[..., list[Entry]]) -> Callable[..., list[Entry]]:
    """Send the first part of an entry that is longer than a message, and no other."""

    def read(self: LogBuffer, first: int, end: int, bytes_max: int = READ_BYTES) -> list[Entry]:
        found = original(self, first, end, bytes_max)
        return [replace(entry, command=entry.command[:bytes_max]) for entry in found]

    return read
