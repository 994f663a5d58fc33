"""Definitions of `quorate dev` and `quorate demo`, which start a cluster on this host."""

from typing import Annotated

import typer

dev_app, demo_app = typer.Typer(), typer.Typer()

MasterCount = Annotated[int, typer.Option(min=1, max=9, metavar="N", help="Number of masters.")]
AgentCount = Annotated[int, typer.Option(min=1, max=9, metavar="N", help="Number of agents.")]
Directory = Annotated[
    str,
    typer.Option(
        "--dir",
        help="Directory for the cluster's data and logs.",
        show_default="a new temporary directory",
        metavar="DIR",
    ),
]


@dev_app.command("dev")
def run_dev(
    masters: MasterCount = 3,
    agents: AgentCount = 2,
    directory: Directory = "",
) -> None:
    """Run a local cluster with the services and cron schedulers until interrupted."""
    from quorate.cli.dev.dev import run_dev

    run_dev(masters, agents, directory)


@demo_app.command("demo")
def run_demo(
    masters: MasterCount = 3,
    agents: AgentCount = 2,
) -> None:
    """Run tasks, a service and jobs in a temporary cluster while its leader is killed."""
    from quorate.cli.dev.demo import run_demo

    raise SystemExit(run_demo(masters, agents))
