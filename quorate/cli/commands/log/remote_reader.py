"""Read the entries and the snapshot of a running cluster's log through the operator API."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace

from protocol.messages.operator import (
    EntriesPart,
    Failed,
    ReadEntries,
    ReadSnapshot,
    SnapshotPart,
)
from protocol.support.stdout import check_stdout_open
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import RESPONSE_TIMEOUT_S, send_over
from quorate.cli.target import CommandError
from rlog.messages import Entry

INDEX_MAX = 2**63
WAIT_S = 2.0  # The long-poll timeout for new entries.
RETRY_S = 0.2  # The delay before retrying a master that is not ready.
RETRIES_MAX = 50
STREAM_S = 0.02  # The minimum interval between requests, which limits the load from one reader.


class Compacted(Exception):
    """A snapshot has replaced the requested data."""


@dataclass(frozen=True, slots=True)
class Bounds:
    """The indexes of the first retained entry and the last committed entry."""

    first: int
    committed: int


class EntryReader:
    """Reads the log through a client. Committed indexes stay valid when the leader changes."""

    def __init__(self, client: OperatorClient, *, hides_values: bool = False) -> None:
        """With `hides_values`, the masters hide the values in other principals' spaces."""
        self._client = client
        self._hides_values = hides_values

    async def bounds(self) -> Bounds:
        """Raises: CommandError, Unavailable."""
        part = await self._ask(ReadEntries())
        if not part.first:
            raise CommandError(
                "the masters do not report their log's range; are they an older version?"
            )
        return Bounds(part.first, part.committed)

    async def read(self, first: int, last: int) -> AsyncIterator[Entry]:
        """Yield the entries from `first` to `last`, all of which must be committed.

        Raises: Compacted, CommandError, Unavailable.
        """
        while first <= last:
            part = await self._ask(ReadEntries(first=first, last=last))
            if not part.entries:
                await asyncio.sleep(RETRY_S)  # A new leader may not know the commit index yet.
            for entry in _entries_of(part):
                yield entry
                first = entry.index + 1

    async def follow(self, first: int) -> AsyncIterator[Entry]:
        """Yield entries from `first` as they are committed, without end.

        Raises: Compacted if the next entry is no longer retained; BrokenPipeError if stdout is
        closed; CommandError, Unavailable.
        """
        loop = asyncio.get_running_loop()
        while True:
            check_stdout_open()
            asked_s = loop.time()
            request = ReadEntries(first=first, last=INDEX_MAX, wait_ns=int(WAIT_S * 1e9))
            for entry in _entries_of(await self._ask(request)):
                yield entry
                first = entry.index + 1
            await asyncio.sleep(max(0.0, STREAM_S - (loop.time() - asked_s)))

    async def snapshot(self) -> AsyncIterator[SnapshotPart]:
        """Yield the latest snapshot in chunks, or one empty chunk if there is no snapshot.

        Raises: Compacted if the snapshot is replaced during the read; CommandError, Unavailable.
        """
        part = await self._ask_snapshot(ReadSnapshot())
        index, size, offset = part.index, part.size_bytes, len(part.content)
        yield part
        while offset < size:
            part = await self._ask_snapshot(ReadSnapshot(index=index, offset=offset))
            if not part.content:
                raise Compacted
            offset += len(part.content)
            yield part

    async def _ask(self, request: ReadEntries) -> EntriesPart:
        request = replace(request, hides_values=self._hides_values)
        for _ in range(RETRIES_MAX):
            found = await self._client.ask(request, RESPONSE_TIMEOUT_S + WAIT_S)
            if isinstance(found, EntriesPart):
                return found
            reason = found.reason if isinstance(found, Failed) else ""
            if reason == "COMPACTED":
                raise Compacted
            if reason != "NOT_NOW":
                # Repeat the request to raise its error.
                return await send_over(self._client, request, EntriesPart)
            await asyncio.sleep(RETRY_S)
        raise CommandError("the queried master is not taking part in the log; try again")

    async def _ask_snapshot(self, request: ReadSnapshot) -> SnapshotPart:
        found = await self._client.ask(request)
        if isinstance(found, Failed) and found.reason in ("COMPACTED", "NOT_NOW"):
            raise Compacted
        if isinstance(found, SnapshotPart):
            return found
        # Repeat the request to raise its error.
        return await send_over(self._client, request, SnapshotPart)


def _entries_of(part: EntriesPart) -> list[Entry]:
    return [Entry(each.index, each.term, each.command) for each in part.entries]
