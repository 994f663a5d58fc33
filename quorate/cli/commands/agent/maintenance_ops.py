"""Maintenance windows from the operator's words: times, agents, and what they would cost."""

import sys
from dataclasses import dataclass, replace

from protocol.messages.operator import ListOffers, ListTasks, OfferView, ScheduleWindow
from protocol.support.text import count_of
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, list_all, now_ns
from quorate.cli.commands.agent.drain import change, check_need, find_agent, insist, print_some
from quorate.cli.output.durations import SECOND_NS, parse_duration, parse_start
from quorate.cli.output.tables import format_age
from quorate.cli.target import Target


@dataclass(frozen=True, slots=True)
class WindowTerms:
    """A window as it was typed."""

    name: str
    agents: tuple[str, ...]
    start: str
    length: str
    grace_s: float
    is_forced: bool = False  # though the agents are needed


def schedule(target: Target, terms: WindowTerms, *, is_plan: bool) -> None:
    """Announce the window. Raises: CommandError, MisuseError for a time that is none."""
    begin_ns = now_ns()
    start_ns = parse_start("--start", terms.start, begin_ns)
    end_ns = max(start_ns, begin_ns) + parse_duration("--for", terms.length) if terms.length else 0
    insist(
        lambda is_forced: _schedule(
            target, replace(terms, is_forced=is_forced), (start_ns, end_ns), is_plan=is_plan
        ),
        is_forced=terms.is_forced,
    )


async def _schedule(
    target: Target, terms: WindowTerms, times: tuple[int, int], *, is_plan: bool
) -> None:
    client = await connect(target)
    try:
        ids = tuple([(await find_agent(client, each)).agent_id for each in terms.agents])
        named = tuple(dict.fromkeys(ids))
        if is_plan:
            await _tell_plan(client, named)
            if not terms.is_forced:
                await check_need(client, named, *times)
            return
        question = ScheduleWindow(
            name=terms.name,
            agents=ids,
            start_ns=times[0],
            end_ns=times[1],
            grace_ns=int(terms.grace_s * SECOND_NS),
            force=terms.is_forced,
        )
        await change(client, question, lambda: _tell_plan(client, named))
    finally:
        await client.close()
    begins = (
        "begins now" if times[0] <= now_ns() else f"begins in {format_age(times[0] - now_ns())}"
    )
    sys.stdout.write(f"{terms.name}: scheduled, {count_of(len(ids), 'agent')}; it {begins}\n")


async def _tell_plan(client: OperatorClient, agent_ids: tuple[str, ...]) -> None:
    sys.stdout.write("nothing was done\n")
    offers: list[OfferView] = await list_all(client, ListOffers())
    told = [
        f"{each.offer_id} of {each.framework_id}" for each in offers if each.agent_id in agent_ids
    ]
    sys.stdout.write(f"{count_of(len(told), 'offer')} would be made anew\n")
    print_some(told)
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
    print_some(lines)
