"""`quorate replay` for a principal that may not copy the log: a master replays it and filters."""

from dataclasses import replace

import msgspec

from master.rpc.replayed_views import ReplayedViews
from protocol.messages.operator import Failed, RecordsPart, ReplayState
from protocol.model.access import DENIED
from protocol.parsing.numbers import INTEGER_MAX, is_integer
from quorate.cli.client import connect, run
from quorate.cli.commands.log.replay import LISTS, replay, show_lists
from quorate.cli.commands.log.sources import load_cluster
from quorate.cli.output.durations import format_time, parse_time
from quorate.cli.target import CommandError, MisuseError, RefusedError, Target

REPLAY_TIMEOUT_S = 300.0  # The master replays at a low priority.


def replay_running(target: Target, until: str, form: str) -> None:
    """Print a running cluster's earlier state, or the part that the caller may see.

    Raises: CommandError, CorruptLog.
    """
    try:
        source = load_cluster(target)
    except RefusedError as error:
        if error.reason != DENIED:
            raise
        request = _request_for(until)
        views = run(_fetch(target, request))
        if 0 < request.until_ns < views.stamp_ns:
            raise CommandError(
                f"--until: this log begins with the snapshot of entry {views.index}; "
                f"the earliest state it has is that of {format_time(views.stamp_ns)}"
            ) from None
        lists = {name: (kind, getattr(views, name)) for name, (kind, _) in LISTS.items()}
        show_lists(lists, views.index, views.stamp_ns, None, form)
    else:
        replay(source, until, 0, form)


def _request_for(until: str) -> ReplayState:
    if not until:
        return ReplayState()
    if is_integer(until):
        # The first entry has no events, and 0 would mean the end of the log.
        return ReplayState(until_index=min(max(1, int(until)), INTEGER_MAX))
    return ReplayState(until_ns=max(1, parse_time("--until", until, is_last=True)))


async def _fetch(target: Target, request: ReplayState) -> ReplayedViews:
    client, content = await connect(target), bytearray()
    try:
        while True:
            part = await client.ask(replace(request, offset=len(content)), REPLAY_TIMEOUT_S)
            if isinstance(part, Failed) and part.reason == "OUT_OF_RANGE":
                raise MisuseError(f"--until: {part.text}")
            if isinstance(part, Failed):
                raise RefusedError(part.text, part.reason)
            if not isinstance(part, RecordsPart):
                raise CommandError(f"unexpected response {type(part).__name__}")
            content += part.content
            if not part.next:
                return msgspec.msgpack.decode(content, type=ReplayedViews)
    finally:
        await client.close()
