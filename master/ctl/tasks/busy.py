"""`quorate top`: the command line of what tasks use."""

from typing import Annotated, Literal

import typer

from quorate.cli.options import Output, on_cluster
from quorate.cli.target import Target

app = typer.Typer()


@app.command("top")
@on_cluster
def show_busiest(
    target: Target,
    task: Annotated[
        str, typer.Argument(metavar="[TASK]", help="Only this one, sample by sample.")
    ] = "",
    *,
    agent: Annotated[
        str, typer.Option("--agent", metavar="AGENT", help="Only tasks on this one.")
    ] = "",
    by: Annotated[
        Literal["cpu", "mem", "io", "net"],
        typer.Option("--by", help="Who uses most of it goes first."),
    ] = "cpu",
    count: Annotated[int, typer.Option("-n", metavar="N", help="Tasks at most.", min=1)] = 30,
    output: Output = "table",
) -> None:
    """List the tasks that use most, as their agents see it."""
    from quorate.cli.commands.task.top import show_busiest, show_samples

    if task:
        show_samples(target, task, output)
    else:
        show_busiest(target, agent, (by, count), output)
