"""`quorate capacity simulate`: replay the recorded workload on a changed cluster."""

import time
from typing import TYPE_CHECKING, Annotated

import typer

from protocol.parsing.durations import SECOND_NS
from quorate.cli.commands.capacity.scenario_options import (
    AddAgents,
    Guarantees,
    Limits,
    QuotaFile,
    Weights,
    Without,
    reporting_planning_errors,
    scenario_of,
)
from quorate.cli.commands.capacity.sources import parse_moment
from quorate.cli.options import Output, on_cluster
from quorate.cli.target import MisuseError, Target

if TYPE_CHECKING:
    from quorate.planning.history import History


@on_cluster
def simulate(
    target: Target,
    since: Annotated[
        str,
        typer.Option(
            metavar="TIME",
            help="The start of the period, as a time or as a duration before its end.",
            show_default="7d, or the end of the last gap",
        ),
    ] = "",
    until: Annotated[
        str,
        typer.Option(
            metavar="TIME",
            help="The end of the period, as a time or as a duration before now.",
            show_default="now",
        ),
    ] = "",
    without: Without = None,
    add_agents: AddAgents = None,
    guarantees: Guarantees = None,
    limits: Limits = None,
    quota_file: QuotaFile = None,
    weights: Weights = None,
    output: Output = "table",
) -> None:
    """Replay the recorded tasks with other agents, quotas or weights.

    The output compares the recording, an unchanged replay and the changed replay.
    """
    from quorate.cli.client import run
    from quorate.cli.commands.capacity.what_if_reports import show_simulation
    from quorate.planning.simulate import simulate as compute_simulation

    since_ns, until_ns = _parse_period(since, until)
    with reporting_planning_errors():
        scenario = scenario_of(
            without=without,
            add_agents=add_agents,
            guarantees=guarantees,
            limits=limits,
            quota_file=quota_file,
            weights=weights,
        )
        history = run(_read(target, since_ns, until_ns))
        show_simulation(compute_simulation(history, scenario), output)


def _parse_period(since: str, until: str) -> tuple[int, int]:
    """Return the bounds in nanoseconds, with 0 for a default. Raises: MisuseError."""
    until_s = parse_moment("--until", until or "now", time.time())
    since_s = parse_moment("--since", since, until_s) if since else 0
    if since and since_s >= until_s:
        raise MisuseError("--since is not before the end of the period; choose an earlier time")
    return (
        max(1, int(since_s * SECOND_NS)) if since else 0,
        max(1, int(until_s * SECOND_NS)) if until else 0,
    )


async def _read(target: Target, since_ns: int, until_ns: int) -> "History":
    """Read from every reachable master, because each has a history with its own gaps."""
    from contextlib import AsyncExitStack

    from protocol.transport.operator_client import OperatorClient
    from quorate.cli.client import connect, identify, query_all_masters
    from quorate.planning.reader import read_history

    async with AsyncExitStack() as stack:
        views = await query_all_masters(target)
        clients = []
        for address in (each.address for each in views if each.is_reachable):
            clients.append(await OperatorClient.connect_agent(address, identify(target)))
            stack.push_async_callback(clients[-1].close)
        if not clients:
            clients.append(await connect(target))  # Its error explains why no master responds.
            stack.push_async_callback(clients[-1].close)
        return await read_history(clients, since_ns, until_ns)
