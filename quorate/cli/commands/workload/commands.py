"""Definitions of the `quorate workload` verbs."""

from typing import Annotated

import typer

from quorate.cli.commands.frameworks.options import ListOutput
from quorate.cli.options import on_cluster
from quorate.cli.target import Target
from quorate.schedulers.kinds import WORKLOAD_KINDS

app = typer.Typer(help="List the workloads of all built-in schedulers.", no_args_is_help=True)


@app.callback()
def group() -> None:
    """Keep `list` a verb, although it is the only one."""


@app.command("list")
@on_cluster
def list_workloads(
    target: Target,
    *,
    kind: Annotated[
        list[str] | None,
        typer.Option(
            "--kind",
            metavar="KIND",
            help=f"Show only these kinds, separated by commas: {', '.join(WORKLOAD_KINDS)}.",
        ),
    ] = None,
    role: Annotated[
        list[str] | None,
        typer.Option("--role", metavar="ROLE", help="Show only these roles, separated by commas."),
    ] = None,
    is_all: Annotated[
        bool, typer.Option("-a", "--all", help="Include the batch and Aurora jobs that have ended.")
    ] = False,
    output: ListOutput = "table",
) -> None:
    """List services, stateful sets, cron, batch and Aurora jobs, and elastic clusters."""
    from quorate.cli.commands.workload.listing import print_workloads

    print_workloads(target, kind or [], role or [], output, is_all=is_all)
