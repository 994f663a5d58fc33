"""Implementation of `quorate maintenance schedule`, which is imported lazily."""

import sys
from dataclasses import dataclass, replace

from protocol.messages.operator import ListOffers, ListTasks, OfferView, ScheduleWindow
from protocol.support.text import count_of
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, list_all, now_ns
from quorate.cli.commands.agent.drain import (
    change,
    check_agents_dispensable,
    find_agent,
    print_truncated,
    run_or_offer_force,
)
from quorate.cli.output.durations import SECOND_NS, parse_duration, parse_start
from quorate.cli.output.tables import format_age
from quorate.cli.target import Target


@dataclass(frozen=True, slots=True)
class WindowOptions:
    """The unparsed command-line options of a window."""

    name: str
    agents: tuple[str, ...]
    start: str
    length: str
    grace_s: float
    is_forced: bool = False  # Schedule even if the cluster needs the agents.


def schedule(target: Target, options: WindowOptions, *, is_plan: bool) -> None:
    """Schedule the window. Raises: CommandError, or MisuseError for an invalid time."""
    begin_ns = now_ns()
    start_ns = parse_start("--start", options.start, begin_ns)
    end_ns = (
        max(start_ns, begin_ns) + parse_duration("--for", options.length) if options.length else 0
    )
    run_or_offer_force(
        lambda is_forced: _schedule(
            target, replace(options, is_forced=is_forced), (start_ns, end_ns), is_plan=is_plan
        ),
        is_forced=options.is_forced,
    )


async def _schedule(
    target: Target, options: WindowOptions, times: tuple[int, int], *, is_plan: bool
) -> None:
    client = await connect(target)
    try:
        ids = tuple([(await find_agent(client, each)).agent_id for each in options.agents])
        named = tuple(dict.fromkeys(ids))
        if is_plan:
            await _print_plan(client, named)
            if not options.is_forced:
                await check_agents_dispensable(client, named, *times)
            return
        request = ScheduleWindow(
            name=options.name,
            agents=ids,
            start_ns=times[0],
            end_ns=times[1],
            grace_ns=int(options.grace_s * SECOND_NS),
            force=options.is_forced,
        )
        await change(client, request, lambda: _print_plan(client, named))
    finally:
        await client.close()
    begins = (
        "begins now" if times[0] <= now_ns() else f"begins in {format_age(times[0] - now_ns())}"
    )
    sys.stdout.write(f"{options.name}: scheduled, {count_of(len(ids), 'agent')}; it {begins}\n")


async def _print_plan(client: OperatorClient, agent_ids: tuple[str, ...]) -> None:
    sys.stdout.write("nothing was done\n")
    offers: list[OfferView] = await list_all(client, ListOffers())
    offer_lines = [
        f"{each.offer_id} of {each.framework_id}" for each in offers if each.agent_id in agent_ids
    ]
    sys.stdout.write(
        f"{count_of(len(offer_lines), 'offer')} would be rescinded and offered again\n"
    )
    print_truncated(offer_lines)
    lines: list[str] = []
    frameworks: dict[str, None] = {}
    for agent_id in agent_ids:
        for task in await list_all(client, ListTasks(agent_id=agent_id)):
            status = task.status
            frameworks[status.framework_id] = None
            lines.append(f"{status.framework_id}/{status.task_id} on {agent_id}")
    asked = count_of(len(frameworks), "framework")
    sys.stdout.write(
        f"{asked} would be asked to leave, and {count_of(len(lines), 'task')} killed at the start\n"
    )
    print_truncated(lines)
