"""Implementation of `quorate log backup` and `quorate log restore`."""

import asyncio
import os
import sys
from collections.abc import AsyncIterator

from protocol.errors import Malformed
from protocol.messages.operator import MasterView, SnapshotPart
from protocol.parsing.addresses import parse_address, split_addresses
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import identify, now_ns, query_all_masters, run
from quorate.cli.commands.log.remote_reader import Compacted, EntryReader
from quorate.cli.commands.log.replay import open_masters_log
from quorate.cli.output.durations import format_time
from quorate.cli.output.progress import progress
from quorate.cli.target import CommandError, MisuseError, Target
from rlog.admin.backup import BackupWriter, Header, check_backup, read_backup
from rlog.admin.restore import restore as restore_log
from rlog.storage.readonly import ReadOnlyLog
from rlog.storage.rows import Snapshot

TRIES_MAX = 5  # The copy restarts if the snapshot is replaced while it is being read.
TRY_S = 1.0
RESPONSE_TIMEOUT_S = 10.0


def back_up(target: Target, path: str) -> None:
    """Back up the log of a running cluster. Raises: CommandError, OSError."""
    header = run(_back_up(target, path))
    _report(path, header)


def back_up_directory(directory: str, path: str, *, is_all: bool = False) -> None:
    """Back up a data directory's committed entries, or all its entries with `is_all`.

    Raises: CommandError, QuorateError, OSError.
    """
    with open_masters_log(directory) as archive:
        last = archive.summary.last
        header = _header_of(archive, last if is_all else archive.committed)
        writer = BackupWriter(path, header)
        try:
            _copy(archive, header, writer)
        except BaseException:
            writer.abandon()
            raise
        writer.close()
    _report(path, header)
    if last > header.committed:
        sys.stderr.write(
            f"quorate: the log continues to entry {last}, but this master does not know whether "
            "the later entries are committed; pass --all to include them\n"
        )


def restore(path: str, directory: str, name: str, voters: str) -> None:
    """Create one master's data directory from a backup.

    Raises: CommandError, OSError.
    """
    addresses = split_addresses(voters) if voters else (name,)
    for address in (name, *addresses):
        try:
            parse_address(address)
        except ValueError as error:
            raise MisuseError(str(error)) from None
    if name not in addresses:
        raise MisuseError(f"--peers: {voters} does not include this master, {name}")
    try:
        with open(path, "rb") as file:
            header = check_backup(read_backup(file))
        with progress("entries", header.snapshot.index + 1, header.committed) as advance:
            restore_log(path, directory, name, addresses, now_ns(), advance)
    except Malformed as error:
        raise CommandError(f"{path}: {error}") from None
    sys.stdout.write(
        f"{directory}: {header.cluster!r} as of {format_time(header.stamp_ns)}, "
        f"entry {header.committed}\n"
    )
    if now_ns() < header.stamp_ns:
        sys.stderr.write(
            "quorate: this host's clock is behind the time of the backup; set the clock and "
            "restore again, or agents and clients that saw a later term may reject this log\n"
        )
    others = [address for address in addresses if address != name]
    if others:
        sys.stderr.write(
            f"quorate: restore the same backup for {', '.join(others)}, or start them with empty "
            "directories and the same --peers; the cluster starts once all of them are running. "
            "Never start a master on an old data directory\n"
        )


def _report(path: str, header: Header) -> None:
    sys.stdout.write(
        f"{path}: {os.path.getsize(path)} bytes; {header.cluster!r} as of "
        f"{format_time(header.stamp_ns)}, entry {header.committed}, from {header.source}\n"
    )


# Backup from a data directory.


def _header_of(archive: ReadOnlyLog, committed: int) -> Header:
    summary = archive.summary
    return Header(
        cluster=summary.identity.cluster,
        source=summary.identity.name,
        term=summary.position.term,
        committed=committed,
        stamp_ns=archive.modified_ns,
        snapshot=summary.snapshot,
    )


def _copy(archive: ReadOnlyLog, header: Header, writer: BackupWriter) -> None:
    for chunk in archive.snapshot_chunks() if header.snapshot.index else ():
        writer.add_chunk(chunk)
    first = header.snapshot.index + 1
    with progress("entries", first, header.committed) as advance:
        for entry in archive.entries(first, header.committed):
            writer.add_entries((entry,))
            advance(entry.index)


# Backup from a running cluster.


async def _back_up(target: Target, path: str) -> Header:
    for _ in range(TRIES_MAX):
        source = _choose(await query_all_masters(target))
        client = await OperatorClient.connect_agent(
            source.address, identify(target), RESPONSE_TIMEOUT_S
        )
        try:
            return await _copy_over(client, source, path)
        except Compacted:
            await asyncio.sleep(TRY_S)
        finally:
            await client.close()
    raise CommandError(
        f"the log was compacted {TRIES_MAX} times while it was copied; retry under less load, or "
        "use --data-dir on a master's host"
    )


def _choose(views: list[MasterView]) -> MasterView:
    """Return a follower that has all committed entries, or else the leader.

    Raises: CommandError if there is no leader.
    """
    leader = next((view for view in views if view.role == "leader"), None)
    if leader is None:
        raise CommandError("there is no leader, so the commit index is unknown; use --data-dir")
    followers = [view for view in views if view.is_reachable and view.role == "follower"]
    complete = [view for view in followers if view.committed >= leader.committed]
    return next(iter(complete), leader)


async def _copy_over(client: OperatorClient, source: MasterView, path: str) -> Header:
    reader = EntryReader(client)
    parts = reader.snapshot()
    first = await anext(parts)
    snapshot = Snapshot(
        first.index,
        first.term,
        first.configuration_index,
        first.voters if first.index else (),
        first.size_bytes,
        first.crc,
    )
    committed = max(first.committed, source.committed)
    header = Header(
        first.cluster, source.address, first.log_term, committed, first.stamp_ns, snapshot
    )
    writer = BackupWriter(path, header)
    try:
        await _copy_content(first, parts, writer)
        await _copy_entries(reader, header, writer)
    except BaseException:
        writer.abandon()
        raise
    writer.close()
    return header


async def _copy_content(
    first: SnapshotPart, rest: AsyncIterator[SnapshotPart], writer: BackupWriter
) -> None:
    copied = 0
    with progress("bytes", 1, first.size_bytes) as advance:
        part: SnapshotPart | None = first
        while part is not None:
            if part.content:
                writer.add_chunk(part.content)
            copied += len(part.content)
            advance(copied)
            part = await anext(rest, None)


async def _copy_entries(reader: EntryReader, header: Header, writer: BackupWriter) -> None:
    first = header.snapshot.index + 1
    with progress("entries", first, header.committed) as advance:
        async for entry in reader.read(first, header.committed):
            writer.add_entries((entry,))
            advance(entry.index)
