"""Load a log for replay from a data directory, a backup file or a running cluster."""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass

from protocol.errors import Malformed
from quorate.cli.client import connect, run
from quorate.cli.commands.log.log_types import LogType, log_type_of_archive, log_type_of_contents
from quorate.cli.commands.log.remote_reader import Compacted, EntryReader
from quorate.cli.output.progress import progress
from quorate.cli.target import CommandError, Target
from rlog.admin.backup import Header, check_backup, read_backup
from rlog.log import Committed
from rlog.messages import Entry
from rlog.raft.membership import PAYLOAD, kind_of
from rlog.storage.readonly import ReadOnlyLog

TRIES_MAX = 5  # The read restarts if the snapshot is replaced during it.
TRY_S = 1.0


@dataclass(frozen=True, slots=True)
class LogSource:
    """A snapshot and the entries after it."""

    kind: LogType
    content: bytes | None  # The snapshot, or None if the log still has all its entries.
    index: int  # The snapshot's index.
    committed: int
    last: int  # Entries after `committed` may never be committed.
    # Returns the payloads after the snapshot, up to an index.
    payloads: Callable[[int], Iterable[Committed]]


def load_archive(archive: ReadOnlyLog) -> LogSource:
    """Read the log in a data directory. Raises: CorruptLog."""
    summary = archive.summary
    return LogSource(
        log_type_of_archive(archive),
        archive.snapshot_content(),
        summary.snapshot.index,
        archive.committed,
        summary.last,
        archive.payloads,
    )


def load_backup(path: str) -> LogSource:
    """Read the log in a backup file. Raises: CommandError, OSError."""
    chunks: list[bytes] = []
    entries: list[Entry] = []
    try:
        with open(path, "rb") as file:
            header = check_backup(read_backup(file))
            file.seek(0)
            for block in read_backup(file):
                if isinstance(block, bytes):
                    chunks.append(block)
                elif isinstance(block, list):
                    entries += block
    except Malformed as error:
        raise CommandError(f"{path}: {error}") from None
    return _source_of_backup(header, b"".join(chunks), entries)


def load_cluster(target: Target) -> LogSource:
    """Read the log of a running cluster. Raises: CommandError."""
    return run(_read_cluster(target))


async def _read_cluster(target: Target) -> LogSource:
    client = await connect(target)
    try:
        for _ in range(TRIES_MAX):
            try:
                return await _read(EntryReader(client))
            except Compacted:
                await asyncio.sleep(TRY_S)
    finally:
        await client.close()
    raise CommandError(
        f"the log was compacted {TRIES_MAX} times while it was read; retry under less load, or "
        "use --data-dir on a master's host"
    )


async def _read(reader: EntryReader) -> LogSource:
    content, index = await read_snapshot(reader)
    committed = max(index, (await reader.bounds()).committed)
    entries: list[Entry] = []
    with progress("entries", index + 1, committed) as advance:
        async for entry in reader.read(index + 1, committed):
            entries.append(entry)
            advance(entry.index)
    return _make_source(content if index else None, index, committed, entries)


async def read_snapshot(reader: EntryReader) -> tuple[bytes, int]:
    """Return the latest snapshot's content and index, or `(b"", 0)` if there is none.

    Raises: Compacted, CommandError.
    """
    parts: list[bytes] = []
    index = 0
    async for part in reader.snapshot():
        index = part.index
        parts.append(part.content)
    return b"".join(parts), index


def _source_of_backup(header: Header, content: bytes, entries: Sequence[Entry]) -> LogSource:
    index = header.snapshot.index
    return _make_source(content if index else None, index, header.committed, entries)


def _make_source(
    content: bytes | None, index: int, committed: int, entries: Sequence[Entry]
) -> LogSource:
    def payloads(last: int) -> Iterator[Committed]:
        for entry in entries:
            if entry.index <= last and kind_of(entry.command) == PAYLOAD:
                yield Committed(entry.index, entry.term, entry.command[1:])

    first = [content] if content is not None else (e.payload for e in payloads(committed))
    return LogSource(log_type_of_contents(first), content, index, committed, committed, payloads)
