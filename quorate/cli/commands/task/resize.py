"""Implementation of `quorate task resize`: request the change and wait for the agent."""

import asyncio
import sys
from dataclasses import dataclass
from time import monotonic

from protocol.messages.operator import Done, ResizeTaskByOperator
from protocol.model.task import TERMINAL
from protocol.resources import Resources, format_resources, parse_amount_flags
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, run, send_over
from quorate.cli.commands.actions import describe_plan, find_task
from quorate.cli.target import CommandError, MisuseError, Target

POLL_S = 0.2


@dataclass(frozen=True, slots=True)
class ResizeOptions:
    """A task's name and its unparsed new amounts. An empty amount stays unchanged."""

    task: str
    cpus: str
    mem: str


def resize(target: Target, options: ResizeOptions, wait_s: float, *, is_plan: bool) -> None:
    """Resize a running task and print the result.

    Raises: MisuseError for an invalid amount; CommandError if the masters or the agent refuse the
    change, or if it does not finish in time.
    """
    run(_resize(target, options.task, parse_change(options), wait_s, is_plan))


def parse_change(options: ResizeOptions) -> Resources:
    """Return the resources to change. Raises: MisuseError."""
    named = {"cpus": options.cpus, "mem": options.mem}
    try:
        change = parse_amount_flags(named)
    except ValueError as error:
        raise MisuseError(str(error)) from None
    if not change:
        raise MisuseError("pass --cpus, --mem or both")
    return change


async def _resize(
    target: Target, name: str, change: Resources, wait_s: float, is_plan: bool
) -> None:
    client = await connect(target)
    try:
        view = await find_task(client, name, is_all=False, action="resize")
        key = f"{view.status.framework_id}/{view.status.task_id}"
        request = ResizeTaskByOperator(
            framework_id=view.status.framework_id,
            task_id=view.status.task_id,
            resources=change,
            plan=is_plan,
        )
        done = await send_over(client, request, Done)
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
            raise CommandError(f"{key}: the agent has not applied the change yet and keeps trying")
        await asyncio.sleep(POLL_S)
    now = view.description.resources.scalars
    if view.status.state in TERMINAL:
        raise CommandError(f"{key} has ended: {view.status.state.name}")
    if any(now.get(name) != amount for name, amount in change.scalars.items()):
        why = view.status.message if view.status.resize_refused else "it was resized again"
        raise CommandError(f"{key}: refused by its agent: {why}")
    sys.stdout.write(f"{key}: {format_resources(Resources(now))}\n")
