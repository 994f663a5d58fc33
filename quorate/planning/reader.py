"""Reads the current placement and the task history from the masters."""

import asyncio
import dataclasses
from collections.abc import AsyncIterator, Sequence
from typing import TypeVar

import msgspec

from master.history.records import HistoryPage, Period, Placement, Span, TaskRecord
from protocol.errors import Unavailable
from protocol.messages.operator import Failed, ReadHistory, ReadPlacement, RecordsPart
from protocol.transport.operator_client import OperatorClient
from quorate.planning.coverage import Segment, choose_period, format_period, split_period
from quorate.planning.errors import PlanningError
from quorate.planning.history import History, assemble

TASKS_MAX = 500_000  # A replay of this many takes several minutes and about 1 GiB.
PAGE_S_MAX = 15.0

T = TypeVar("T")


async def read_placement(client: OperatorClient) -> Placement:
    """Return the leader's agents, tasks and roles. Raises: PlanningError, Unavailable."""
    pages = [page async for page in _read_pages(client, ReadPlacement(), Placement)]
    records = [record for page in pages for record in page.records]
    return Placement(pages[-1].settings, records, pages[-1].waiting_tasks)


async def read_history(
    clients: Sequence[OperatorClient], since_ns: int = 0, until_ns: int = 0
) -> History:
    """Return the history of a period, taking each part from a master that has recorded it.

    `choose_period` gives the meaning of 0. Raises: PlanningError, Unavailable.
    """
    answers = await asyncio.gather(*map(_read_coverage, clients))
    sources = [(c, a) for c, a in zip(clients, answers, strict=True) if not isinstance(a, str)]
    if not sources:
        causes = "; ".join(dict.fromkeys(map(str, answers)))
        raise PlanningError(f"the task history cannot be read: {causes}")
    covered = [page.covered for _, page in sources]
    period, notes = choose_period(covered, since_ns, until_ns)
    parts: list[tuple[Period, list[Span]]] = []
    tasks_left = TASKS_MAX
    for segment in split_period(period, covered):
        spans = await _read_segment(sources[segment.source][0], segment, tasks_left)
        tasks_left -= sum(isinstance(each.record, TaskRecord) for each in spans)
        parts.append((segment.period, spans))
    return assemble(parts, sources[segment.source][1].settings, notes)


async def _read_coverage(client: OperatorClient) -> HistoryPage | str:
    """Return the periods that a master has recorded, or the reason why it cannot tell."""
    try:
        (page,) = [each async for each in _read_pages(client, ReadHistory(), HistoryPage)]
    except (PlanningError, Unavailable) as error:
        return str(error)
    return page


async def _read_segment(client: OperatorClient, segment: Segment, tasks_max: int) -> list[Span]:
    period, spans, tasks = segment.period, list[Span](), 0
    request = ReadHistory(since_ns=period.since_ns, until_ns=period.until_ns)
    async for page in _read_pages(client, request, HistoryPage):
        spans += page.spans or ()
        tasks += sum(isinstance(each.record, TaskRecord) for each in page.spans or ())
        if tasks > tasks_max:
            raise PlanningError(
                f"the period has more than {TASKS_MAX} tasks, which is the limit; choose a "
                "shorter one with --since and --until"
            )
        if not any(each.since_ns <= period.since_ns <= each.until_ns for each in page.covered):
            raise PlanningError(
                f"{page.master} deleted the start of the history {format_period(period)} while it "
                "was being read; try again, or choose a later --since"
            )
    return spans


async def _read_pages(
    client: OperatorClient, request: ReadHistory | ReadPlacement, kind: type[T]
) -> AsyncIterator[T]:
    while True:
        part = await client.ask(request, PAGE_S_MAX)
        if isinstance(part, Failed):
            raise PlanningError(part.text or part.reason)
        if not isinstance(part, RecordsPart):
            raise PlanningError(f"unexpected response {type(part).__name__}; upgrade the masters")
        try:
            yield msgspec.json.decode(part.content, type=kind)
        except msgspec.DecodeError as error:
            raise PlanningError(f"a master sent records that cannot be read: {error}") from None
        if not part.next:
            return
        request = dataclasses.replace(request, after=part.next)
