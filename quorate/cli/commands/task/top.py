"""Implementation of `quorate task top`, which queries agents for the resource usage of tasks."""

import asyncio
import json
import sys
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

from protocol.errors import Unavailable
from protocol.messages.operator import IssueGrant, ListTasks, ListUsage, TaskUsage, TaskView, Usages
from protocol.messages.values import ContainerUsage
from protocol.support.tables import Column, print_table
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, list_all, now_ns, run, send_over
from quorate.cli.commands.task.agent_access import connect_for, open_task
from quorate.cli.output.tables import amount, format_age, size
from quorate.cli.target import CommandError, Target

AGENTS_AT_ONCE = 64
AGENT_S_MAX = 3.0  # One unresponsive agent must not delay the results of the others.
MILLION = 1_000_000

ORDERS: dict[str, Callable[[TaskUsage], int]] = {
    "cpu": lambda used: used.cpus_milli,
    "mem": lambda used: used.usage.memory_bytes,
    "io": lambda used: used.read_bytes_per_s + used.written_bytes_per_s,
    "net": lambda used: used.received_bytes_per_s + used.sent_bytes_per_s,
}


@dataclass(frozen=True, slots=True)
class TaskWithUsage:
    """A task and its resource usage."""

    task: TaskView
    used: TaskUsage


def show_busiest(target: Target, agent: str, order: tuple[str, int], form: str) -> None:
    """Print the top tasks. `order` is the sort key and the number of rows. Raises: CommandError."""
    by, count = order
    found, unresponsive = run(_find(target, agent))
    found.sort(key=lambda each: ORDERS[by](each.used), reverse=True)
    _print(found[:count], BUSIEST, form, lambda each: _plain(each.used) | _plain_task(each.task))
    if not found and not unresponsive and form == "table":
        sys.stderr.write("no running task has been measured yet\n")
    if unresponsive:
        sys.stderr.write(f"quorate: no response from {', '.join(unresponsive)}\n")


def show_samples(target: Target, task: str, form: str) -> None:
    """Print the usage samples of one task. Raises: CommandError."""
    used = run(_ask_samples(target, task))
    pairs = list(zip(used.samples, used.samples[1:], strict=False))
    _print(pairs, SAMPLES, form, lambda pair: asdict(pair[1]))


async def _ask_samples(target: Target, task: str) -> TaskUsage:
    async with open_task(target, task, "view", is_all=False) as (view, agent):
        request = ListUsage(framework_id=view.status.framework_id, task_id=view.status.task_id)
        found = await send_over(agent, request, Usages)
    if not found.usages:
        raise CommandError(f"{task} has not been measured yet; try again in a few seconds")
    return found.usages[0]


async def _find(target: Target, agent: str) -> tuple[list[TaskWithUsage], list[str]]:
    """Return the running tasks with their usage, and the IDs of unresponsive agents."""
    masters = await connect(target)
    try:
        return await _measure(target, masters, await list_all(masters, ListTasks(agent_id=agent)))
    finally:
        await masters.close()


async def _measure(
    target: Target, masters: OperatorClient, views: list[TaskView]
) -> tuple[list[TaskWithUsage], list[str]]:
    tasks = {view.status.launch: view for view in views}
    addresses = {view.agent_address: view.status.agent_id for view in views if view.agent_address}
    gate = asyncio.Semaphore(AGENTS_AT_ONCE)
    unresponsive: list[str] = []

    async def ask(address: str) -> list[TaskUsage]:
        async with gate:
            try:
                return await _ask_agent(target, masters, addresses[address], address)
            except (Unavailable, CommandError):
                unresponsive.append(addresses[address])
                return []

    answers = await asyncio.gather(*(ask(address) for address in addresses))
    used = (each for answer in answers for each in answer if each.launch in tasks)
    return [TaskWithUsage(tasks[each.launch], each) for each in used], sorted(unresponsive)


async def _ask_agent(
    target: Target, masters: OperatorClient, agent_id: str, address: str
) -> list[TaskUsage]:
    grant = IssueGrant(action="view", agent_id=agent_id)
    client = await connect_for(target, masters, grant, address, AGENT_S_MAX)
    found: list[TaskUsage] = []
    request = ListUsage()
    try:
        while True:
            page = await send_over(client, request, Usages)
            found += page.usages
            if not page.is_more:
                return found
            request = replace(request, after=found[-1].launch)
    finally:
        await client.close()


def _print(
    rows: Sequence[Any], columns: Sequence[Column], form: str, plain: Callable[[Any], object]
) -> None:
    if form == "json":
        sys.stdout.write(json.dumps([plain(row) for row in rows], indent=2) + "\n")
    elif rows:
        print_table(columns, rows, now_ns())


def _plain(used: TaskUsage) -> dict[str, object]:
    record = asdict(used)
    del record["samples"]
    return record


def _plain_task(view: TaskView) -> dict[str, object]:
    return {"agent_id": view.status.agent_id, "is_revocable": view.description.is_revocable}


def _cpus(milli: int) -> str:
    return f"{milli / 1000:.2f}"


def _rate(size_bytes: int) -> str:
    return size(size_bytes) if size_bytes else "-"


def _throttled(used: TaskUsage) -> str:
    return f"{used.throttled_millionths * 100 // MILLION}%" if used.throttled_millionths else "-"


def _cpus_between(pair: tuple[ContainerUsage, ContainerUsage]) -> str:
    before, now = pair
    passed_ns = max(1, now.stamp_ns - before.stamp_ns)
    return _cpus(max(0, now.cpu_ns - before.cpu_ns) * 1000 // passed_ns)


BUSIEST = (
    Column(
        "TASK", lambda v, _: f"{v.task.status.framework_id}/{v.task.status.task_id}", shrinks=True
    ),
    Column("AGENT", lambda v, _: v.task.status.agent_id, shrinks=True),
    Column("CPUS", lambda v, _: _cpus(v.used.cpus_milli), is_number=True),
    Column("OF", lambda v, _: amount(v.task.description.resources, "cpus"), is_number=True),
    Column("THROTTLED", lambda v, _: _throttled(v.used), is_number=True),
    Column("MEM", lambda v, _: size(v.used.usage.memory_bytes), is_number=True),
    Column("OF", lambda v, _: amount(v.task.description.resources, "mem"), is_number=True),
    Column(
        "IO/S",
        lambda v, _: _rate(v.used.read_bytes_per_s + v.used.written_bytes_per_s),
        is_number=True,
    ),
    Column("NET/S", lambda v, _: _rate(ORDERS["net"](v.used)), is_number=True),
    Column("PIDS", lambda v, _: str(v.used.usage.pids), is_number=True),
)
SAMPLES = (
    Column("AGE", lambda v, now: format_age(now - v[1].stamp_ns), is_number=True),
    Column("CPUS", lambda v, _: _cpus_between(v), is_number=True),
    Column("MEM", lambda v, _: size(v[1].memory_bytes), is_number=True),
    Column("RSS", lambda v, _: size(v[1].memory_rss_bytes), is_number=True),
    Column("CACHE", lambda v, _: size(v[1].memory_cache_bytes), is_number=True),
    Column("DISK", lambda v, _: size(v[1].disk_bytes), is_number=True),
    Column("RECEIVED", lambda v, _: _rate(v[1].received_bytes), is_number=True),
    Column("SENT", lambda v, _: _rate(v[1].sent_bytes), is_number=True),
    Column("PIDS", lambda v, _: str(v[1].pids), is_number=True),
)
