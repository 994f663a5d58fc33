"""`quorate capacity fit`: how many more tasks of a shape fit."""

from typing import TYPE_CHECKING, Annotated

import typer

from quorate.cli.commands.capacity.scenario_options import (
    AddAgents,
    Guarantees,
    Limits,
    QuotaFile,
    Without,
    reporting_planning_errors,
    scenario_of,
)
from quorate.cli.options import Output, on_cluster
from quorate.cli.target import Target

if TYPE_CHECKING:
    from master.history.records import Placement


@on_cluster
def fit(
    target: Target,
    cpus: Annotated[
        str, typer.Option(metavar="N", help="Number of CPUs of each task.", show_default="0.1")
    ] = "",
    mem: Annotated[
        str,
        typer.Option(
            "-m",
            "--mem",
            "--memory",
            metavar="SIZE",
            help="Memory of each task.",
            show_default="64MiB",
        ),
    ] = "",
    disk: Annotated[str, typer.Option(metavar="SIZE", help="Disk space of each task.")] = "",
    gpus: Annotated[str, typer.Option(metavar="N", help="Number of GPUs of each task.")] = "",
    ports: Annotated[
        int, typer.Option(metavar="N", min=0, max=65_535, help="Number of host ports of each task.")
    ] = 0,
    resources: Annotated[
        str,
        typer.Option(
            metavar="AMOUNTS",
            help="Resources of each task as a list, such as `cpus:2;mem:4GiB;licenses:1`.",
        ),
    ] = "",
    constraints: Annotated[
        list[str] | None,
        typer.Option(
            "--constraint",
            metavar="EXPR",
            help="Use only agents whose attributes match, such as rack=r1,r2 or gen>=3. "
            "Repeatable.",
        ),
    ] = None,
    role: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Role whose quota and reservations apply.",
            show_default="the login's role, or default",
        ),
    ] = "",
    any_region: Annotated[
        bool, typer.Option("--any-region", help="Also use agents outside the masters' region.")
    ] = False,
    without: Without = None,
    add_agents: AddAgents = None,
    guarantees: Guarantees = None,
    limits: Limits = None,
    quota_file: QuotaFile = None,
    output: Output = "table",
) -> None:
    """Count the further tasks of one shape that fit now, and name the limit that binds.

    With --without, the displaced tasks are placed on the other agents first.
    """
    from quorate.cli.client import run
    from quorate.cli.commands.capacity.what_if_reports import show_fit
    from quorate.planning.fit import fit as compute_fit
    from quorate.planning.shape import parse_shape

    with reporting_planning_errors():
        shape = parse_shape(
            cpus=cpus,
            mem=mem,
            disk=disk,
            gpus=gpus,
            ports=ports,
            resources=resources,
            role=role or target.role or "default",
            constraints=constraints or (),
            is_region_aware=any_region,
        )
        scenario = scenario_of(
            without=without,
            add_agents=add_agents,
            guarantees=guarantees,
            limits=limits,
            quota_file=quota_file,
        )
        show_fit(compute_fit(run(_read(target)), shape, scenario), output)


async def _read(target: Target) -> "Placement":
    from quorate.cli.client import connect
    from quorate.planning.reader import read_placement

    client = await connect(target)
    try:
        return await read_placement(client)
    finally:
        await client.close()
