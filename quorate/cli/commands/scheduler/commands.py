"""The definition of `quorate scheduler`."""

from typing import Annotated

import typer

app = typer.Typer()


@app.command("scheduler")
def scheduler(
    config: Annotated[
        str,
        typer.Option(
            metavar="FILE", help="The TOML file of the schedulers, as `quorate init` writes it."
        ),
    ],
) -> None:
    """Run one replica of each enabled scheduler, and restart a replica that ends.

    The file's keys are the flags of `quorate service serve` and of the other kinds. Run this
    command on several hosts for high availability. Tasks keep running when it stops.
    """
    from quorate.cli.commands.scheduler.replicas import run_replicas

    run_replicas(config)
