"""Implementation of `quorate events`, which prints and follows the masters' log."""

import json
import sys
from collections import deque
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from protocol.parsing.numbers import INTEGER_MAX, is_integer
from quorate.cli.client import connect, identify, run
from quorate.cli.commands.log.format import EventLine, describe_entry, lines_of, plain
from quorate.cli.commands.log.log_types import LogType, log_type_of_contents
from quorate.cli.commands.log.remote_reader import Bounds, Compacted, EntryReader
from quorate.cli.commands.log.sources import read_snapshot
from quorate.cli.output.durations import parse_time
from quorate.cli.target import CommandError, MisuseError, RefusedError, Target
from rlog.kv.records import Space
from rlog.messages import Entry
from rlog.raft.membership import PAYLOAD, kind_of

BACK_ENTRIES = 1000  # The batch size when scanning backwards for the latest events.


@dataclass(frozen=True, slots=True)
class EventQuery:
    """The selection of events and their output format."""

    first: str = ""
    last: str = ""
    count: int = 50
    only: tuple[str, ...] = ()
    about: tuple[str, ...] = ()
    is_followed: bool = False
    is_with_state: bool = False
    form: str = "table"


def show_events(target: Target, query: EventQuery) -> None:
    """Print the events of a running cluster. Raises: CommandError, MisuseError."""
    if query.is_followed and query.last:
        raise MisuseError("--follow cannot be combined with --to")
    run(_show(target, query))


async def _show(target: Target, query: EventQuery) -> None:
    client = await connect(target)
    try:
        reader = EntryReader(client, hides_values=True)
        bounds = await reader.bounds()
        printer = Printer(query, await _kind(reader, bounds), identify(target).principal)
        first, last = await _span(reader, bounds, query)
        begin = first if query.first else await _show_last(reader, bounds, last, printer)
        await _show_from(reader, begin, last, printer)
        if not printer.is_used:
            sys.stderr.write(f"quorate: no matching event in entries {first} to {last}\n")
    except Compacted:
        bounds = await reader.bounds()
        raise CommandError(
            f"entries before {bounds.first} are covered by a snapshot; pass "
            f"--from {bounds.first}, or --snapshot to start with the snapshot's state"
        ) from None
    finally:
        await client.close()


async def _kind(reader: EntryReader, bounds: Bounds) -> LogType:
    """Detect the log's type from its snapshot or its first payload."""
    with suppress(RefusedError):  # Not every principal may read the snapshot.
        async for part in reader.snapshot():
            if part.content:
                return log_type_of_contents([part.content])
            break
    async for entry in reader.read(bounds.first, bounds.committed):
        if kind_of(entry.command) == PAYLOAD:
            return log_type_of_contents([entry.command[1:]])
    return log_type_of_contents([])


async def _span(reader: EntryReader, bounds: Bounds, query: EventQuery) -> tuple[int, int]:
    """Return the indexes of the first and the last requested entry.

    Raises: Compacted, MisuseError.
    """
    first, last = bounds.first, bounds.committed
    if is_integer(query.first):
        first = min(max(1, int(query.first)), INTEGER_MAX)
    elif query.first:
        first = await _first_since(reader, bounds, parse_time("--from", query.first))
    if is_integer(query.last):
        last = min(last, int(query.last))
    elif query.last:
        last_ns = parse_time("--to", query.last, is_last=True)
        last = await _first_since(reader, bounds, last_ns + 1) - 1
    return first, last


async def _first_since(reader: EntryReader, bounds: Bounds, stamp_ns: int) -> int:
    """Find the first entry at or after a time by bisection. Timestamps never decrease."""
    low, high = bounds.first, bounds.committed + 1
    while low < high:
        middle = (low + high) // 2
        found, stamp = await _stamp_from(reader, middle, high)
        if stamp is None or stamp >= stamp_ns:
            high = middle
        else:
            low = found + 1
    return low


async def _stamp_from(reader: EntryReader, index: int, end: int) -> tuple[int, int | None]:
    """Return the index and time of the first timestamped entry in a range, or `(end, None)`."""
    async for entry in reader.read(index, end - 1):
        for line in lines_of(entry, entry.index, log_type_of_contents(_contents(entry))):
            if "stamp_ns" in line:
                return entry.index, int(line["stamp_ns"])
    return end, None


def _contents(entry: Entry) -> list[bytes]:
    return [entry.command[1:]] if kind_of(entry.command) == PAYLOAD else []


async def _show_last(reader: EntryReader, bounds: Bounds, last: int, printer: "Printer") -> int:
    """Print the latest events up to entry `last`, and return the next index."""
    found: deque[str] = deque()
    end = last
    while end >= bounds.first and len(found) < printer.query.count:
        begin = max(bounds.first, end - BACK_ENTRIES + 1)
        lines = [line async for entry in reader.read(begin, end) for line in printer.lines(entry)]
        found.extendleft(reversed(lines))
        end = begin - 1
    for line in list(found)[-printer.query.count :]:
        printer.write(line)
    return last + 1


async def _show_from(reader: EntryReader, first: int, last: int, printer: "Printer") -> None:
    """Print the events from entry `first`, and wait for new ones if --follow was passed."""
    while True:
        try:
            async for entry in _entries(reader, first, last, printer.query):
                for line in printer.lines(entry):
                    printer.write(line)
                first = entry.index + 1
            return
        except Compacted:
            if not printer.query.is_with_state:
                raise
            content, index = await read_snapshot(reader)
            if index < first:
                raise CommandError(f"no snapshot covers entry {first}; try again") from None
            printer.write(printer.state(content, index))
            first = index + 1


async def _entries(
    reader: EntryReader, first: int, last: int, query: EventQuery
) -> AsyncIterator[Entry]:
    source = reader.follow(first) if query.is_followed else reader.read(first, last)
    async for entry in source:
        yield entry


class Printer:
    """Filters the events of log entries and formats them as lines."""

    def __init__(self, query: EventQuery, kind: LogType, principal: str = "") -> None:
        """If `principal` is set, a snapshot shows only the contents of its own spaces."""
        self.query = query
        self._principal = principal
        self._kind = kind
        self._is_json = query.form == "json"
        self.is_used = False

    def lines(self, entry: Entry) -> Iterator[str]:
        """Yield a line for each selected event."""
        event_line = list(describe_entry(entry, self._kind))
        if not self._is_json:
            yield from (str(each) for each in event_line if self._is_wanted(each))
            return
        for each, line in zip(event_line, lines_of(entry, entry.index, self._kind), strict=True):
            if self._is_wanted(each):
                yield _json(line)

    def state(self, content: bytes, index: int) -> str:
        """Return the line that represents a snapshot's state."""
        if not self._is_json:
            return (
                f"{index:>8}  earlier events were compacted into a snapshot; see `quorate replay`"
            )
        state = self._kind.machine.load(content)
        for name, space in state.spaces.by_name.items():
            if self._principal not in ("", space.owner):
                state.spaces.by_name[name] = Space(space.owner, space.revision)
        held = {name: plain(getattr(state, name)) for name in self._kind.durable}
        return _json({"kind": "snapshot", "index": index, "state": held})

    def write(self, line: str) -> None:
        """Print a line, and flush it when following the log."""
        self.is_used = True
        sys.stdout.write(line + "\n")
        if self.query.is_followed:
            sys.stdout.flush()

    def _is_wanted(self, event_line: EventLine) -> bool:
        return event_line.is_of(self.query.only) and event_line.is_about(self.query.about)


def _json(line: dict[str, Any]) -> str:
    return json.dumps(line, separators=(",", ":"), ensure_ascii=False)
