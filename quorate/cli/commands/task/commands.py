"""`quorate task`: what operators do with one task that runs."""

from typing import Annotated, Literal

import typer

from quorate.cli.options import Output, on_cluster
from quorate.cli.target import Target

app = typer.Typer(no_args_is_help=True)


@app.callback()
def main() -> None:
    """Change a running task."""


@app.command("resize")
@on_cluster
def resize(
    target: Target,
    task: Annotated[str, typer.Argument(metavar="TASK", help="task, or framework/task.")],
    *,
    cpus: Annotated[str, typer.Option(metavar="NUMBER", help="2, 0.5; as now unless given.")] = "",
    mem: Annotated[str, typer.Option(metavar="SIZE", help="512MiB; as now unless given.")] = "",
    wait: Annotated[
        float,
        typer.Option(metavar="SECONDS", help="For its agent to have done it.", min=0, max=3600),
    ] = 30,
    plan: Annotated[
        bool, typer.Option("--plan", help="Say what would happen, and do nothing.")
    ] = False,
) -> None:
    """Give a running task more or less cpus and memory, without a restart.

    It is refused where the agent has no more left, or the task uses more memory already.
    """
    from quorate.cli.commands.task.resize import ResizeTerms, resize

    terms = ResizeTerms(task, cpus, mem)
    resize(target, terms, wait, is_plan=plan)


top_level = typer.Typer()  # commands that stand directly below `quorate`


@top_level.command("top")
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
