"""Journals: records that one writer appends in order, and anybody of its owner reads."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass

from rlog.client.batching import Grouping, in_task
from rlog.client.keeper import GROUP_BYTES_MAX, WAIT_NS, Held, Keeper, Pace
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
    Transacted,
    TruncateJournal,
)
from rlog.kv.packed import count, join, pack, unpack

GROUP_MAX = 256  # appends in one request
RECORD_BYTES_MIN = GROUP_BYTES_MAX // 1024  # counted of each: a request has that many at most
FOR_ALL = frozenset({"FENCED", "OTHER_OWNER"})  # refusals that whatever we append would meet


@dataclass(frozen=True, slots=True)
class Record:
    """One record and its position, which no other record of the journal ever had."""

    position: int
    content: bytes


class Journal:
    """One journal of a space, to be read; `claim` it to write."""

    def __init__(self, keeper: Keeper, name: str) -> None:
        self.name = name
        self._keeper = keeper

    async def claim(self, writer: str) -> "Writer":
        """Become the only writer: earlier ones are refused from now on, whatever they still send.

        Raises: Refusal OTHER_OWNER, TOO_MANY, BAD_NAME.
        """
        token = self._keeper.token()
        request = ClaimJournal(0, self._keeper.space, token, self.name, writer)
        claimed = await self._keeper.asking.ask(request, Claimed)
        return Writer(self._keeper, self.name, claimed.epoch, claimed.next)

    async def page(self, position: int = 0) -> Records:
        """Return the records from a position on that fit in one answer, and the journal's ends.

        Position 0: from the first that there is. One that nobody claimed has epoch 0.
        Raises: Refusal COMPACTED when it was truncated or removed, WRONG_POSITION beyond its end.
        """
        request = ReadRecords(0, self._keeper.space, self.name, position)
        return await self._keeper.asking.ask(request, Records)

    async def read(self, position: int = 0, end: int | None = None) -> AsyncIterator[Record]:
        """Yield the records from a position on, up to `end` or what is there when it is reached.

        Raises: Refusal COMPACTED, WRONG_POSITION.
        """
        while end is None or position < end:
            page = await self.page(position)
            for place, content in enumerate(unpack(page.records), page.position):
                if end is not None and place >= end:
                    return
                yield Record(place, content)
            position = page.position + count(page.records)
            if position >= page.next:
                return

    async def tail(self, position: int = 0) -> AsyncIterator[Record]:
        """Yield the records from a position on, and those to come, over leader changes too.

        To resume, begin after the last position seen. Raises: Refusal COMPACTED, WRONG_POSITION.
        """
        while True:
            pace = Pace()
            request = ReadRecords(0, self._keeper.space, self.name, position, WAIT_NS)
            page = await self._keeper.asking.ask_patiently(request, Records)
            records = unpack(page.records)
            for place, content in enumerate(records, page.position):
                yield Record(place, content)
            position = page.position + len(records)
            await pace.rest(is_news=bool(records))


class Writer:
    """The right to write a journal, until somebody else claims it."""

    def __init__(self, keeper: Keeper, name: str, epoch: int, following: int) -> None:
        self.epoch = epoch
        self.next = following  # position of the next record, as far as we know
        self._name = name
        self._keeper = keeper
        self._appends: Grouping[Packed, int | Refusal] = Grouping(
            in_task(self._append_all), Refusal, questions_max=GROUP_MAX, bytes_max=GROUP_BYTES_MAX
        )
        self._newest = asyncio.Event()  # set once the newest group has its answers
        self._newest.set()
        self._sent = 0  # records of all groups
        self._offset = following  # from how many were sent before a group to its first position

    async def append(
        self, records: Sequence[bytes], held: Iterable[Held] = (), position: int = 0
    ) -> int:
        """Append all records, if the leases are held and the first gets this position (0: any).

        Return the position of the last. Told again over a change of leader, it happens once.
        What is appended at once without conditions follows in the order of the calls.
        Raises: Refusal FENCED, WRONG_POSITION, OVER_QUOTA, TOO_MANY.
        """
        fences = tuple(Fence(each.name, each.token) for each in held)
        if fences or position:
            return await self._append(pack(records), fences, position)
        packed = pack(records)
        size_bytes = max(len(packed.contents), RECORD_BYTES_MIN * len(records))
        answer = await self._appends.ask(packed, size_bytes)
        if isinstance(answer, Refusal):
            raise answer
        return answer

    async def _append_all(self, appends: Sequence[Packed]) -> Sequence[int | Refusal]:
        """Append the records of all in one request; return each one's last position, or why not.

        Several groups are under way at once, and one that is told to come again would be overtaken.
        So each says at which position it expects to go on, and who is too early waits for its turn.
        """
        before, self._newest = self._newest, asyncio.Event()
        mine, sent, records = self._newest, self._sent, join(appends)
        self._sent += count(records)
        try:
            for position in (sent + self._offset, 0):
                try:
                    last = await self._append(records, position=position)
                except Refusal as refusal:
                    if refusal.reason in FOR_ALL:
                        return [refusal] * len(appends)
                    await before.wait()
                else:
                    self._offset = last + 1 - sent - count(records)
                    return _spread(appends, last)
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
        token = self._keeper.token()
        where = (self._keeper.space, token, self._name, self.epoch, position)
        request = AppendRecords(0, *where, fences, records)
        last = (await self._keeper.asking.ask(request, Appended)).last
        self.next = max(self.next, last + 1)
        return last

    async def truncate(self, first: int) -> None:
        """Drop all records before a position. Raises: Refusal FENCED, WRONG_POSITION."""
        request = TruncateJournal(0, self._keeper.space, self._name, self.epoch, first)
        await self._keeper.asking.ask(request, Transacted)


def _spread(appends: Sequence[Packed], last: int) -> list[int]:
    """Return the last position of each of some appends that follow each other up to this one."""
    lasts = []
    for records in reversed(appends):
        lasts.append(last)
        last -= count(records)
    return lasts[::-1]
