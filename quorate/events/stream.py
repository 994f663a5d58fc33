"""Follow the changes of a cluster by reading the masters' log through the operator API."""

import asyncio
import socket
from collections.abc import AsyncIterator, Iterator
from typing import Any

from master.core.events import Event
from protocol import contexts
from protocol.credentials import Credentials, load_credentials
from protocol.errors import Denied, Unavailable
from protocol.messages.link import LinkRole
from protocol.messages.operator import (
    EntriesPart,
    ListAgents,
    ListFrameworks,
    ListTasks,
    LogEntry,
    ReadEntries,
)
from protocol.parsing.addresses import split_addresses
from protocol.security.handshake import LinkIdentity
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import list_all, send_over
from quorate.cli.commands.log.log_types import MASTERS
from quorate.cli.commands.log.remote_reader import INDEX_MAX
from quorate.cli.target import RefusedError
from quorate.events.changes import Change, ClusterSnapshot, change_of
from rlog.raft.membership import PAYLOAD, kind_of
from schedulers.identity import DEFAULT_MASTERS

WAIT_NS = 2_000_000_000  # The long-poll timeout for new entries.
PAUSE_S = 0.05  # Between two reads, which limits the load from one reader.


class EventStream:
    """The changes to tasks, frameworks and agents that a principal may view, in commit order.

    Open it with `async with`, and read it with `async for`. The first item is a `ClusterSnapshot`.
    No change is lost or repeated when the leader changes. A reader that falls behind the retained
    log gets a new snapshot.

    Mesos: the operator API's `SUBSCRIBE`.
    """

    def __init__(
        self,
        masters: str = "",
        *,
        credentials: Credentials | None = None,
        principal: str = "",
        after: int = 0,
        deadline_s: float = 60.0,
    ) -> None:
        """Prepare the stream without connecting.

        `masters` and `credentials` default as in `Framework`, and the principal must be able to act
        as an operator. With `after`, the stream starts behind that log entry, without a snapshot.
        Reading raises Unavailable if no leader answers for `deadline_s`, and Denied if the
        principal has no access rule.

        Raises: ValueError if the credentials have no such principal.
        """
        if not masters and credentials is None and (context := contexts.find_context()):
            masters, credentials = ",".join(context.masters), load_credentials(context.credentials)
        credentials = credentials or Credentials.insecure()
        if not principal and not credentials.is_insecure:
            principal = credentials.principal_for(LinkRole.OPERATOR)
        name = f"events@{socket.gethostname()}"
        self._identity = LinkIdentity(LinkRole.OPERATOR, name, principal, credentials, "")
        self._addresses = split_addresses(masters or DEFAULT_MASTERS)
        self._deadline_s = deadline_s + WAIT_NS / 1e9
        self._items = self._follow(after)
        self._client: OperatorClient | None = None

    async def __aenter__(self) -> "EventStream":
        self._client = await OperatorClient.connect(
            self._addresses, self._identity, self._deadline_s
        )
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        if self._client is not None:
            await self._client.close()

    def __aiter__(self) -> "EventStream":
        return self

    async def __anext__(self) -> ClusterSnapshot | Change:
        return await anext(self._items)

    async def _follow(self, index: int) -> AsyncIterator[ClusterSnapshot | Change]:
        if (client := self._client) is None:
            raise Unavailable("the event stream is not open; use it in `async with`")
        while True:
            try:
                if not index:
                    snapshot = await _take_snapshot(client)
                    index = snapshot.index
                    yield snapshot
                request = ReadEntries(
                    first=index + 1, last=INDEX_MAX, wait_ns=WAIT_NS, hides_values=True
                )
                for entry in (await send_over(client, request, EntriesPart)).entries:
                    for change in _changes_of(entry):
                        yield change
                    index = entry.index
            except RefusedError as error:
                if error.reason == "COMPACTED":
                    index = 0
                elif error.reason != "NOT_NOW":
                    raise Denied(error.reason, str(error)) from None
            await asyncio.sleep(PAUSE_S)


async def _take_snapshot(client: OperatorClient) -> ClusterSnapshot:
    await send_over(client, ListFrameworks(), object)  # A leader that answers has caught up.
    index = (await send_over(client, ReadEntries(), EntriesPart)).committed
    requests: tuple[Any, ...] = (ListAgents(), ListFrameworks(), ListTasks())
    agents, frameworks, tasks = [tuple(await list_all(client, each)) for each in requests]
    return ClusterSnapshot(index, agents, frameworks, tasks)


def _changes_of(entry: LogEntry) -> Iterator[Change]:
    if kind_of(entry.command) == PAYLOAD:
        events: list[Event]
        stamp_ns, events = MASTERS.machine.decode(entry.command[1:])
        yield from filter(None, (change_of(entry.index, stamp_ns, each) for each in events))
