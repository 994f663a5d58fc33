"""Client for journals: append-only sequences of records with a single writer."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass

from rlog.client.batching import Batcher, run_as_task
from rlog.client.keeper import BATCH_BYTES_MAX, WAIT_NS, HeldLease, PollThrottle, StateClient
from rlog.client.requests import Refusal
from rlog.kv.messages import (
    Appended,
    AppendRecords,
    Claimed,
    ClaimJournal,
    Fence,
    Packed,
    ReadRecords,
    Records,
    SpaceQuotas,
    Transacted,
    TruncateJournal,
)
from rlog.kv.packed import count, join, pack, unpack

BATCH_MAX = 256  # Appends per request.
# Minimum size counted per record, which limits a batch to the server's 1,024 records.
RECORD_BYTES_MIN = BATCH_BYTES_MAX // 1024
WRITER_REFUSALS = frozenset({"FENCED", "OTHER_OWNER"})  # These refuse every append of the writer.


@dataclass(frozen=True, slots=True)
class Record:
    """A journal record and its position. A journal never reuses a position."""

    position: int
    content: bytes


class Journal:
    """An append-only log of byte records, identified by `name` within a space.

    Any client of the space's owner can read the journal. To write, call `claim`, which also creates
    the journal. `keeper` is the `StateClient`, which the caller keeps open while the journal is in
    use. The methods can also raise the errors that `StateClient` lists.
    """

    def __init__(self, keeper: StateClient, name: str) -> None:
        self.name = name
        self._client = keeper

    async def claim(self, writer: str) -> "Writer":
        """Become the journal's only writer, creating the journal if needed.

        `writer` is a label for operators. The claim starts a new epoch: all later appends by
        earlier writers are refused with FENCED, including appends that are already in flight. To
        recover state, claim first and then read up to `Writer.next`.
        Raises: Refusal OTHER_OWNER, TOO_MANY, BAD_NAME.
        """
        token = self._client.token()
        request = ClaimJournal(0, self._client.space, token, self.name, writer)
        claimed = await self._client.requests.request(request, Claimed)
        return Writer(self._client, self.name, claimed.epoch, claimed.next)

    async def page(self, position: int = 0) -> Records:
        """Return one response's worth of records from `position` on, and the journal's bounds.

        Position 0 means the first retained record. A journal that was never claimed has epoch 0.
        Raises: Refusal COMPACTED if the position was truncated or the journal was removed;
        WRONG_POSITION if the position is beyond the end.
        """
        request = ReadRecords(0, self._client.space, self.name, position)
        return await self._client.requests.request(request, Records)

    async def read(self, position: int = 0, end: int | None = None) -> AsyncIterator[Record]:
        """Yield the records from `position` up to, but not including, `end`.

        Position 0 means the first retained record. Iteration also stops at the journal's current
        end.
        Raises: Refusal COMPACTED, WRONG_POSITION, as for `page`.
        """
        while end is None or position < end:
            page = await self.page(position)
            for record_position, content in enumerate(unpack(page.records), page.position):
                if end is not None and record_position >= end:
                    return
                yield Record(record_position, content)
            position = page.position + count(page.records)
            if position >= page.next:
                return

    async def tail(self, position: int = 0) -> AsyncIterator[Record]:
        """Yield the records from `position` on, then each new record as it is appended.

        The iterator never ends and never times out; it continues across failovers. To resume, pass
        the last position seen plus one.
        Raises: Refusal COMPACTED, WRONG_POSITION, as for `page`.
        """
        while True:
            throttle = PollThrottle()
            request = ReadRecords(0, self._client.space, self.name, position, WAIT_NS)
            page = await self._client.requests.request_without_deadline(request, Records)
            records = unpack(page.records)
            for record_position, content in enumerate(records, page.position):
                yield Record(record_position, content)
            position = page.position + len(records)
            await throttle.wait(has_changes=bool(records))


class Writer:
    """The exclusive right to write a journal, returned by `Journal.claim`.

    It is valid until the next claim and needs no release. `epoch` identifies the claim. `next` is
    the position of the next record, counting only appends that have been acknowledged.
    """

    def __init__(self, keeper: StateClient, name: str, epoch: int, following: int) -> None:
        self.epoch = epoch
        self.next = following
        self.quotas = SpaceQuotas()  # As of the latest append, if the client uses the reserve.
        self._name = name
        self._client = keeper
        self._appends: Batcher[Packed, int | Refusal] = Batcher(
            run_as_task(self._append_all), Refusal, items_max=BATCH_MAX, bytes_max=BATCH_BYTES_MAX
        )
        self._newest = asyncio.Event()  # Set when the newest batch has completed.
        self._newest.set()
        self._sent = 0  # Records in all batches so far.
        self._offset = following  # Added to `_sent`, gives the next batch's expected position.

    async def append(
        self, records: Sequence[bytes], held: Iterable[HeldLease] = (), position: int = 0
    ) -> int:
        """Append the records atomically and return the position of the last one.

        The records are committed when this returns. The append requires every lease in `held` to be
        held still and, unless `position` is 0, the first record to get that position. A retry after
        a failover does not append twice. Concurrent appends without `held` or `position` are
        batched and keep the order of the calls. After `TimedOut`, read the journal to learn whether
        the records were appended.

        By default, one append holds at most 1,024 records and 512 KiB.
        Raises: Refusal FENCED if another writer claimed the journal or a lease ended;
        WRONG_POSITION; OVER_QUOTA; TOO_MANY.
        """
        fences = tuple(Fence(each.name, each.token) for each in held)
        if fences or position:
            return await self._append(pack(records), fences, position)
        packed = pack(records)
        size_bytes = max(len(packed.contents), RECORD_BYTES_MIN * len(records))
        response = await self._appends.submit(packed, size_bytes)
        if isinstance(response, Refusal):
            raise response
        return response

    async def _append_all(self, appends: Sequence[Packed]) -> Sequence[int | Refusal]:
        """Send several appends in one request and return each one's last position or refusal.

        Several batches are in flight at once, so a batch that has to be retried could be overtaken.
        Each batch therefore states its expected position, and a refused batch waits for its
        predecessor before it tries again.
        """
        before, self._newest = self._newest, asyncio.Event()
        mine, sent, records = self._newest, self._sent, join(appends)
        self._sent += count(records)
        try:
            for position in (sent + self._offset, 0):
                try:
                    last = await self._append(records, position=position)
                except Refusal as refusal:
                    if refusal.reason in WRITER_REFUSALS:
                        return [refusal] * len(appends)
                    await before.wait()
                else:
                    self._offset = last + 1 - sent - count(records)
                    return _last_positions(appends, last)
            return [await self._append_one(each) for each in appends]
        finally:
            mine.set()

    async def _append_one(self, records: Packed) -> int | Refusal:
        try:
            return await self._append(records)
        except Refusal as refusal:
            return refusal

    async def _append(
        self, records: Packed, fences: tuple[Fence, ...] = (), position: int = 0
    ) -> int:
        token = self._client.token()
        where = (self._client.space, token, self._name, self.epoch, position)
        request = AppendRecords(0, *where, fences, records, self._client.uses_reserve)
        appended = await self._client.requests.request(request, Appended)
        self.next, self.quotas = max(self.next, appended.last + 1), appended.quotas
        return appended.last

    async def refresh_quotas(self) -> None:
        """Internal: update `quotas` with an empty append, which writes nothing to the log."""
        await self._append(Packed())

    async def truncate(self, first: int) -> None:
        """Delete all records before position `first`. Later records keep their positions.

        Raises: Refusal FENCED if another writer claimed the journal; WRONG_POSITION if `first` is
        beyond the end.
        """
        request = TruncateJournal(0, self._client.space, self._name, self.epoch, first)
        await self._client.requests.request(request, Transacted)


def _last_positions(appends: Sequence[Packed], last: int) -> list[int]:
    """Return the last position of each of some consecutive appends that end at `last`."""
    lasts = []
    for records in reversed(appends):
        lasts.append(last)
        last -= count(records)
    return lasts[::-1]
