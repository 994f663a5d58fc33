"""Answers the operator requests for the task history and for the current placement."""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from heapq import nsmallest
from typing import Any, TypeAlias

from msgspec import Raw
from msgspec.structs import asdict, replace

from master.core.allocation.demand_state import TASKS, wanted_by_role
from master.core.settings import Settings
from master.core.state import State
from master.history.extraction import agent_record, allocation_settings, role_records, task_record
from master.history.recorder import HistoryRecorder, HistoryUnavailable
from master.history.records import Availability, HistoryPage, Period, Placement, Record, encode
from protocol.errors import QuorateError
from protocol.messages.operator import (
    Failed,
    OperatorMessage,
    ReadHistory,
    ReadPlacement,
    RecordsPart,
)
from protocol.model.ids import AgentId
from rlog.admin.handlers import failed

PAGE_BYTES = 256 << 10  # One more record must still fit in a frame of 1 MiB.
PAGE_RECORDS_MAX = 1000  # The leader builds them in about 5 ms.
READS_MAX = 16  # Concurrent reads of the history, which wait for each other.

PlanningRequest: TypeAlias = ReadHistory | ReadPlacement
Send: TypeAlias = Callable[[OperatorMessage], None]
Query: TypeAlias = Callable[
    [Callable[[State], Sequence[Any]], Callable[[Sequence[Any] | QuorateError], None]], None
]


class PlanningHandler:
    """Serves the history on any master, and the placement on the leader."""

    def __init__(
        self,
        name: str,
        settings: Settings,
        recorder: HistoryRecorder | None,
        query: Query,
        leader_now_ns: Callable[[], int | None],
    ) -> None:
        """`leader_now_ns` returns the log's current time, or None on a follower."""
        self._name = name
        self._settings = allocation_settings(settings)
        self._recorder = recorder
        self._query = query
        self._leader_now_ns = leader_now_ns
        self._reads: set[asyncio.Task[None]] = set()

    def answer(self, request: PlanningRequest, send: Send) -> None:
        """Send one page in response. The caller has checked the client's permission."""

        def done(parts: Sequence[Any] | QuorateError) -> None:
            send(failed(request.call, parts) if isinstance(parts, QuorateError) else parts[0])

        if isinstance(request, ReadPlacement):
            self._query(lambda state: (self._placement_page(state, request),), done)
        elif self._recorder is None:
            text = f"it is disabled on {self._name}; set `history_days` above 0"
            send(Failed(request.call, "NO_HISTORY", text))
        elif len(self._reads) >= READS_MAX:
            send(Failed(request.call, "OVERLOADED", "too many clients are reading the history"))
        else:
            read = asyncio.create_task(self._send_history(self._recorder, request, send))
            self._reads.add(read)
            read.add_done_callback(self._reads.discard)

    async def _send_history(
        self, recorder: HistoryRecorder, request: ReadHistory, send: Send
    ) -> None:
        try:
            period = Period(request.since_ns, request.until_ns)
            spans, after = (
                await recorder.read(period, _number(request.after)) if period.until_ns else ([], 0)
            )
            # Reading the periods last lets the client notice records that were deleted meanwhile.
            covered = await recorder.covered(self._leader_now_ns())
        except HistoryUnavailable as error:
            send(Failed(request.call, "NO_HISTORY", f"{self._name}: {error}"))
            return
        page = asdict(HistoryPage(self._name, self._settings, tuple(covered))) | {"spans": spans}
        send(RecordsPart(request.call, encode(page), str(after or "")))

    def _placement_page(self, state: State, request: ReadPlacement) -> RecordsPart:
        """Return the roles and then each agent with its tasks, up to the size of a page."""
        records: list[Raw] = []
        size_bytes, cursor = 0, ""
        for position, record in _records_after(state, request.after):
            records.append(Raw(encode(record)))
            size_bytes += len(records[-1])
            if size_bytes >= PAGE_BYTES or len(records) >= PAGE_RECORDS_MAX:
                cursor = position
                break
        waiting = 0 if cursor else sum(e.get(TASKS, 0) for e in wanted_by_role(state).values())
        page = asdict(Placement(self._settings, [], waiting)) | {"records": records}
        return RecordsPart(request.call, encode(page), cursor)


def _records_after(state: State, after: str) -> Iterator[tuple[str, Record]]:
    """Yield the records after a cursor, each with its own: `role ROLE` or `agent ID LAUNCH`."""
    kind, name, launch = (*after.split(" "), "", "")[:3]
    if kind != "agent":
        yield from ((f"role {e.role}", e) for e in role_records(state) if e.role > name)
        name = ""
    for agent_id in nsmallest(PAGE_RECORDS_MAX + 1, (e for e in state.agents if e >= name)):
        agent, is_resumed = state.agents[AgentId(agent_id)], agent_id == name
        if not is_resumed:
            record = replace(agent_record(agent), busy_ports=state.soft.busy_ports.get(agent.id))
            if (
                record.availability is Availability.ACTIVE
                and agent.id not in state.soft.agent_links
            ):
                record = replace(record, availability=Availability.INACTIVE)
            yield f"agent {agent_id} 0", record
        first = _number(launch) if is_resumed else 0
        for key, number in agent.tasks.items():  # In launch order.
            if number > first:
                task = state.tasks[key]
                yield (
                    f"agent {agent_id} {number}",
                    replace(task_record(state, task), resources=task.held),
                )


def _number(text: str) -> int:
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 19 else 0
