"""`quorate task resize`: ask for it, and wait for what its agent says."""

import asyncio
import sys
from dataclasses import dataclass
from time import monotonic

from protocol.messages.operator import Done, ResizeTaskByOperator
from protocol.model.task import TERMINAL
from protocol.resources import Resources, format_resources, parse_resources
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import ask_over, connect, run
from quorate.cli.commands.actions import describe_plan, find_task
from quorate.cli.target import CommandError, MisuseError, Target

POLL_S = 0.2


@dataclass(frozen=True, slots=True)
class ResizeTerms:
    """A task and the amounts it shall have, as they were typed; empty: as now."""

    task: str
    cpus: str
    mem: str


def resize(target: Target, terms: ResizeTerms, wait_s: float, *, is_plan: bool) -> None:
    """Resize a running task and print what became of it.

    Raises: MisuseError for amounts that are none; CommandError with the reason when it is refused
    by the masters or by its agent, or is not done in time.
    """
    run(_resize(target, terms.task, parse_change(terms), wait_s, is_plan))


def parse_change(terms: ResizeTerms) -> Resources:
    """Return what is to change. Raises: MisuseError."""
    named = {"cpus": terms.cpus, "mem": terms.mem}
    try:
        change = parse_resources(";".join(f"{name}:{text}" for name, text in named.items() if text))
    except ValueError as error:
        raise MisuseError(str(error)) from None
    if not change:
        raise MisuseError("give --cpus, --mem or both")
    return change


async def _resize(
    target: Target, name: str, change: Resources, wait_s: float, is_plan: bool
) -> None:
    client = await connect(target)
    try:
        view = await find_task(client, name, is_all=False)
        key = f"{view.status.framework_id}/{view.status.task_id}"
        question = ResizeTaskByOperator(
            framework_id=view.status.framework_id,
            task_id=view.status.task_id,
            resources=change,
            plan=is_plan,
        )
        done = await ask_over(client, question, Done)
        if is_plan:
            now = format_resources(view.description.resources)
            sys.stdout.write(f"{key}: {now}{describe_plan(done)}\n")
        elif wait_s:
            await _await_settled(client, key, change, monotonic() + wait_s)
        else:
            sys.stdout.write(f"{key}: resize requested\n")
    finally:
        await client.close()


async def _await_settled(
    client: OperatorClient, key: str, change: Resources, deadline_s: float
) -> None:
    while (view := await find_task(client, key, is_all=True)).wanted:
        if monotonic() > deadline_s:
            raise CommandError(f"{key}: its agent has not done it yet, and goes on trying")
        await asyncio.sleep(POLL_S)
    now = view.description.resources.scalars
    if view.status.state in TERMINAL:
        raise CommandError(f"{key} has ended: {view.status.state.name}")
    if any(now.get(name) != amount for name, amount in change.scalars.items()):
        why = view.status.message if view.status.resize_refused else "it was resized again"
        raise CommandError(f"{key}: refused by its agent: {why}")
    sys.stdout.write(f"{key}: {format_resources(Resources(now))}\n")
