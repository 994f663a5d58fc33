"""Report the status of the masters and the latest events of their log."""

import asyncio
from dataclasses import asdict, replace

from protocol.messages.operator import ListMasters, Masters, MasterView
from quorate.cli.client import send_over
from quorate.cli.commands.log.format import describe_entry
from quorate.cli.commands.log.log_types import MASTERS
from quorate.cli.commands.log.remote_reader import EntryReader
from quorate.gateway.call import PAGE_ITEMS, Call, Json, unless_slow

ENTRIES_MAX = 500  # These two limit how far back a search reaches.
EVENTS_MAX = 1000


async def list_masters(call: Call) -> Json:
    masters = [] if call.moment_ns else await _query_masters(call)
    state = await call.state()
    leaders = (each["address"] for each in masters if each["role"] == "leader")
    return {
        "masters": masters,
        "leader": state.leader if call.moment_ns else next(leaders, ""),
        "term": state.term,
        "index": call.index,
        "stamp_ns": state.now_ns,
        "leaderships": state.leaderships,
        "taken_over_ns": state.taken_over_ns,
    }


async def list_events(call: Call) -> Json:
    """Return the newest events first. The master hides those that the caller may not see."""
    await call.state()
    client, matches = await call.gateway.connections.local(call.principal), call.searcher()
    reader = EntryReader(client, hides_values=True)
    oldest = max((await reader.bounds()).first, call.index - ENTRIES_MAX)
    events: list[Json] = []
    last, count, seen = call.index, 1, 0
    while last >= oldest and len(events) < PAGE_ITEMS and seen < EVENTS_MAX:
        first = max(oldest, last - count + 1)
        entries = [entry async for entry in reader.read(first, last)]
        for line in reversed([each for one in entries for each in describe_entry(one, MASTERS)]):
            seen, fields = seen + 1, " ".join(f"{name}={value}" for name, value in line.values)
            if matches(f"{line.name} {fields}"):
                position = {"index": line.index, "stamp_ns": line.stamp_ns}
                events.append(position | {"name": line.name, "fields": fields})
        last, count = first - 1, 2 * count
    return {"events": events[:PAGE_ITEMS]}


async def _query_masters(call: Call) -> list[Json]:
    """Return each master's own status, with the membership and the lag that the leader reports."""

    async def query(address: str) -> tuple[MasterView, ...]:
        client = await call.gateway.connections.master(address, call.principal)
        return (await send_over(client, ListMasters(), Masters)).masters

    known = sorted(await call.gateway.list_masters(), key=lambda view: view.address)
    answers = await asyncio.gather(*(unless_slow(query(view.address)) for view in known))
    leading = next((views for views in answers if views and views[0].role == "leader"), known)
    reported = {view.address: view for view in (*known, *leading)}
    found = []
    for view, answer in zip(known, answers, strict=True):
        other = reported[view.address]
        own = answer[0] if answer else replace(other, role=other.role or "follower")
        merged = replace(own, trouble=own.trouble or other.trouble)
        lag = None if leading is known else other.lag  # Only a leader knows it.
        found.append(asdict(merged) | {"is_measured": bool(answer), "lag": lag})
    return found
