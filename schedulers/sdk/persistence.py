"""Keep a store's rows in the masters' log: a journal of commits, and a snapshot that shortens it.

The journal's epoch fences a deposed replica. A small state is one compressed snapshot, which every
release reads. A large state is kept in pages, and its snapshot is only `PAGED`. Release 0.2.0
cannot decode that marker, so it stops instead of leading with a part of the state.
"""

import asyncio
from collections.abc import Sequence

import msgspec

from protocol.support.library_logging import log
from rlog.client import Journal, Refusal, StateClient, Writer
from rlog.client.keeper import HeldLease
from rlog.kv.messages import SpaceQuotas
from rlog.objects.snapshots import SnapshotStore
from schedulers.sdk.compression import compress, decompress
from schedulers.sdk.content_holds import ContentHolds
from schedulers.sdk.pages import Pages, Rows, delete_pages

JOURNAL = "state"
PAGED = b"the state is in pages, format 1"
PART_BYTES = 128 << 10  # half of the largest record that a space accepts
WHOLE_BYTES_MAX = 5 << 20  # Release 0.2.0 needs room for two snapshots and the journal in 16 MiB.
SNAPSHOT_AFTER_BYTES = 1 << 20  # of records and deleted rows
SNAPSHOT_AFTER_SHARE = 1 / 8  # of a large state; it bounds the rewriting of unchanged rows
SNAPSHOT_AFTER_RECORDS = 2000  # bounds the replay at a takeover
# The first byte of a record. A large commit has several parts, and counts only with its last.
WHOLE, FIRST, MIDDLE, LAST = b"W", b"F", b"M", b"L"

Changes = list[tuple[str, str, bytes | None]]


class Persistence:
    """The committed rows of one term. `held` fences the writes of snapshots."""

    def __init__(self, client: StateClient, holder: str, held: Sequence[HeldLease]) -> None:
        self.rows: Rows = {}
        self._client, self._holder, self._held = client.with_reserve(), holder, held
        self.holds = ContentHolds(self._client, held)
        self._journal = Journal(self._client, JOURNAL)
        self._pages: Pages | None = None  # Present while the state is, or is being, paged.
        self._is_paged = False  # Whether the current snapshot is `PAGED`.
        self._size_bytes = self._outdated_bytes = self._records = 0
        self._snapshot_position = 0
        self._wants_snapshot, self._is_idle = asyncio.Event(), asyncio.Event()
        self._is_idle.set()

    @property
    def quotas(self) -> SpaceQuotas:
        """The limits that the masters reported last."""
        return self._writer.quotas

    async def refresh_quotas(self) -> None:
        """Ask the masters for their limits. Raises: Refusal, TimedOut."""
        await self._writer.refresh_quotas()

    async def load(self) -> None:
        """Fence earlier writers and read the state. Raises: Refusal, TimedOut."""
        self._writer: Writer = await self._journal.claim(self._holder)
        epoch = self._writer.epoch
        self._snapshots = SnapshotStore(self._client, JOURNAL, str(epoch), self._held)
        snapshot = await self._snapshots.load()
        if snapshot.content == PAGED:
            self._pages, self._is_paged = Pages(self._client, self.rows, epoch, self._held), True
            await self._pages.load()
        elif snapshot.content:
            self.rows = msgspec.msgpack.decode(await decompress(snapshot.content), type=Rows)
        self._size_bytes = sum(
            len(key) + len(value) for rows in self.rows.values() for key, value in rows.items()
        )
        parts: list[bytes] = []
        async for record in self._journal.read(snapshot.position):
            kind = record.content[:1]
            if kind in (WHOLE, FIRST):
                parts.clear()
            parts.append(record.content[1:])
            self._outdated_bytes += len(record.content)
            self._records += 1
            if kind in (WHOLE, LAST):
                content = await decompress(b"".join(parts))
                self._apply(msgspec.msgpack.decode(content, type=Changes))
        await self.holds.load(self.rows)
        await self.refresh_quotas()

    async def commit(self, changes: Changes) -> None:
        """Append the changes atomically. Raises: Refusal, TimedOut."""
        content = await compress(msgspec.msgpack.encode(changes))
        await self.holds.add(value for _, _, value in changes if value)
        try:
            await self._append(content)
        except Refusal as refusal:
            if refusal.reason != "OVER_QUOTA":
                raise
            # A snapshot frees the journal's records and the deleted rows.
            await self._start_snapshot()
            await self._is_idle.wait()
            await self._append(content)
        self.holds.remove(self.rows.get(table, {}).get(key, b"") for table, key, _ in changes)
        self._apply(changes)

    async def snapshot_if_due(self) -> None:
        """Start a snapshot if the journal is long. Call it between commits."""
        bytes_max = max(SNAPSHOT_AFTER_BYTES, self._size_bytes * SNAPSHOT_AFTER_SHARE)
        if self._outdated_bytes > bytes_max or self._records > SNAPSHOT_AFTER_RECORDS:
            await self._start_snapshot()

    async def take_snapshots(self) -> None:
        """Take snapshots beside the commits, until cancelled. Raises: Refusal, TimedOut."""
        while True:
            await self._wants_snapshot.wait()
            self._wants_snapshot.clear()
            try:
                await self._take_snapshot(self._snapshot_position)
            except Refusal as refusal:
                if refusal.reason != "OVER_QUOTA":
                    raise
                # The journal still has everything, and deletions make the next snapshot smaller.
                log.warning("cannot save a snapshot", space=self._client.space, reason=str(refusal))
            self._is_idle.set()

    async def _start_snapshot(self) -> None:
        await self._is_idle.wait()  # Commits must not outrun the snapshots.
        self._is_idle.clear()
        self._snapshot_position, self._outdated_bytes, self._records = self._writer.next, 0, 0
        self._wants_snapshot.set()

    async def _append(self, content: bytes) -> None:
        starts = range(0, len(content), PART_BYTES)
        kinds = [WHOLE] if len(starts) == 1 else [FIRST, *[MIDDLE] * (len(starts) - 2), LAST]
        for kind, start in zip(kinds, starts, strict=True):
            part = content[start : start + PART_BYTES]
            await self._writer.append([kind + part])
            self._outdated_bytes += len(part)
            self._records += 1

    def _apply(self, changes: Changes) -> None:
        for table, key, value in changes:
            rows = self.rows.setdefault(table, {})
            if (old := rows.get(key)) is not None:
                self._size_bytes -= len(key) + len(old)
            if value is not None:
                rows[key] = value
                self._size_bytes += len(key) + len(value)
            elif old is not None:
                self._outdated_bytes += len(rows.pop(key))
            if self._pages is not None:
                self._pages.mark_changed((table, key))

    async def _take_snapshot(self, position: int) -> None:
        """Save the rows, which may be newer than `position`, and drop the records before it."""
        previous, version = await self._snapshots.find_head()
        if position > previous:
            is_paged = self._size_bytes > WHOLE_BYTES_MAX
            if is_paged:
                await self._save_pages()
            content = PAGED if is_paged else await compress(msgspec.msgpack.encode(self.rows))
            if not await self._snapshots.save(position, content, version):
                return
            self._is_paged = is_paged
        await self._writer.truncate(position)
        if not self._is_paged:
            self._pages = None
            await delete_pages(self._client, self._held)

    async def _save_pages(self) -> None:
        if self._pages is None:
            await delete_pages(self._client, self._held)  # of a leader that failed halfway
            self._pages = Pages(self._client, self.rows, self._writer.epoch, self._held)
            for table, rows in self.rows.items():
                for key in rows:
                    self._pages.mark_changed((table, key))
        await self._pages.save()
