"""The snapshot of a large store: immutable pages of rows, of which only the outdated are replaced.

A page is the keys `state/pages/EPOCH-NUMBER/INDEX-COUNT`. It has several keys only if it holds one
large row, and it counts only if all of them exist.

Pages are written while commits continue, so together they show no single moment. That is enough,
because a journal record holds whole rows. The journal has every row that changed since the last
complete `save` began, and each other row has the same value in every page that holds it.
"""

import asyncio
import itertools
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

import msgspec

from rlog.client import Change, StateClient
from rlog.client.keeper import BATCH_MAX, HeldLease
from schedulers.sdk.compression import compress, decompress
from schedulers.sdk.room import RowId

PREFIX = "state/pages/"
PAGE_BYTES = 192 << 10  # of rows, before compression
SMALL_BYTES = PAGE_BYTES // 4  # Smaller pages are merged, which bounds the number of keys.
CHUNK_BYTES = 240 << 10  # a little less than the largest value that a space accepts
READERS = 4  # Concurrent fetches, so that the masters send while the scheduler decompresses.

Rows = dict[str, dict[str, bytes]]  # Encoded values by table and key.
_Content = list[tuple[str, str, int, bytes]]  # The table, the key, the rank and the value.


@dataclass(slots=True, eq=False)
class _Page:
    keys: list[str]
    rows: list[RowId] = field(default_factory=list)
    size_bytes: int = 0


class Pages:
    """Keeps the pages in step with `rows`, the committed state, which the caller changes."""

    def __init__(
        self, client: StateClient, rows: Rows, epoch: int, held: Sequence[HeldLease]
    ) -> None:
        self._client, self._rows, self._held = client, rows, held
        self._names = (f"{PREFIX}{epoch}-{number}" for number in itertools.count())
        self._page_of: dict[RowId, _Page] = {}  # Only rows whose page has their current value.
        self._unsaved: dict[RowId, None] = {}
        self._ranks: dict[RowId, int] = {}  # A table keeps the order in which its rows were added.
        self._next_rank = 0
        self._obsolete: dict[_Page, None] = {}  # Pages with an outdated row, and small ones.

    async def load(self) -> None:
        """Read all pages into `rows`."""
        pages: dict[str, _Page] = {}
        for key in await self._client.names(PREFIX):
            pages.setdefault(key.rpartition("/")[0], _Page([])).keys.append(key)
        unread = iter(pages.values())

        async def read() -> None:
            for page in unread:
                await self._read(page)

        readers = [asyncio.ensure_future(read()) for _ in range(READERS)]
        try:
            await asyncio.gather(*readers)
        finally:
            for reader in readers:
                reader.cancel()
        self._next_rank = max(self._ranks.values(), default=0) + 1
        for table, rows in self._rows.items():
            ranked = sorted((self._ranks[table, key], key) for key in rows)
            self._rows[table] = {key: rows[key] for _, key in ranked}
            await asyncio.sleep(0)

    def mark_changed(self, row: RowId) -> None:
        """Record that a row was assigned or deleted."""
        if (page := self._page_of.pop(row, None)) is not None:
            self._obsolete[page] = None
        self._unsaved[row] = None
        if row[1] not in self._rows[row[0]]:
            self._ranks.pop(row, None)
        elif row not in self._ranks:
            self._ranks[row] = self._next_rank
            self._next_rank += 1

    async def save(self) -> None:
        """Bring the pages up to date with all changes made before this call.

        Each outdated page is deleted as soon as its other rows have moved, so the space never holds
        the whole state twice. Raises: Refusal, TimedOut; a later call finishes the work.
        """
        obsolete = list(self._obsolete)
        # Changed rows get pages of their own, because they are likely to change again.
        await self._write(list(self._unsaved))
        moving: list[RowId] = []
        emptied: list[_Page] = []
        moving_bytes = 0
        for page in obsolete:
            # A row that has just changed moves too, because the journal does not have its rank.
            kept = [r for r in page.rows if self._page_of.get(r) is page or r in self._unsaved]
            moving += kept
            moving_bytes += sum(len(self._rows[table].get(key, b"")) for table, key in kept)
            emptied.append(page)
            if moving_bytes > 4 * PAGE_BYTES or page is obsolete[-1]:
                await self._write(dict.fromkeys(moving))
                await delete_keys(self._client, [k for e in emptied for k in e.keys], self._held)
                for each in emptied:
                    del self._obsolete[each]
                moving, emptied, moving_bytes = [], [], 0

    async def _read(self, page: _Page) -> None:
        if len(page.keys) != int(page.keys[0].rpartition("-")[2]):
            self._obsolete[page] = None  # A leader failed while it wrote or deleted this page.
            return
        items = await self._client.fetch_all(page.keys)
        content = await decompress(b"".join(items[key].value for key in page.keys))
        page.size_bytes = len(content)
        for table, key, rank, value in msgspec.msgpack.decode(content, type=_Content):
            self._rows.setdefault(table, {})[key] = value
            self._ranks[table, key] = rank
            page.rows.append((table, key))
        self._register(page)

    def _register(self, page: _Page) -> None:
        for row in page.rows:
            if (other := self._page_of.get(row)) is not None:
                self._obsolete[other] = None
            self._page_of[row] = page
            self._unsaved.pop(row, None)
        if page.size_bytes < SMALL_BYTES:
            self._obsolete[page] = None

    async def _write(self, rows: Iterable[RowId]) -> None:
        group: list[RowId] = []
        group_bytes = 0
        for table, key in rows:
            size_bytes = len(table) + len(key) + len(self._rows[table].get(key, b""))
            if group and group_bytes + size_bytes > PAGE_BYTES:
                await self._write_page(group)
                group, group_bytes = [], 0
            group.append((table, key))
            group_bytes += size_bytes
        await self._write_page(group)

    async def _write_page(self, rows: list[RowId]) -> None:
        content: _Content = []
        for table, key in rows:
            if (value := self._rows[table].get(key)) is None:
                self._unsaved.pop((table, key), None)
            else:
                content.append((table, key, self._ranks[table, key], value))
        if not content:
            return
        encoded = msgspec.msgpack.encode(content)
        # The page is registered before the first `await`, so that a later change outdates it.
        page = _Page([], [each[:2] for each in content], len(encoded))
        self._register(page)
        try:
            compressed, name = await compress(encoded), next(self._names)
            starts = range(0, len(compressed), CHUNK_BYTES)
            page.keys = [f"{name}/{index:05}-{len(starts)}" for index in range(len(starts))]
            for key, start in zip(page.keys, starts, strict=True):
                await self._client.store(
                    key, compressed[start : start + CHUNK_BYTES], held=self._held
                )
        except BaseException:
            for row in page.rows:
                self.mark_changed(row)
            raise


async def delete_pages(client: StateClient, held: Sequence[HeldLease]) -> None:
    """Delete all pages. Call it only while the current snapshot does not consist of them."""
    await delete_keys(client, await client.names(PREFIX), held)


async def delete_keys(client: StateClient, keys: list[str], held: Sequence[HeldLease]) -> None:
    """Delete any number of keys."""
    for start in range(0, len(keys), BATCH_MAX):
        changes = [Change(key, is_expunged=True) for key in keys[start : start + BATCH_MAX]]
        await client.transact(changes, held=held)
