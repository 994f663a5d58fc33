"""Definitions of `quorate task resize` and `quorate top`."""

from typing import Annotated, Literal

import typer

from quorate.cli.options import Output, Plan, Task, on_cluster
from quorate.cli.target import Target

app = typer.Typer(no_args_is_help=True)


@app.callback()
def main() -> None:
    """Change a running task."""


@app.command("resize")
@on_cluster
def resize(
    target: Target,
    task: Task,
    *,
    cpus: Annotated[
        str,
        typer.Option(
            metavar="NUMBER", help="New number of CPUs, such as 2 or 0.5.", show_default="unchanged"
        ),
    ] = "",
    mem: Annotated[
        str,
        typer.Option(
            metavar="SIZE", help="New amount of memory, such as 512MiB.", show_default="unchanged"
        ),
    ] = "",
    wait: Annotated[
        float,
        typer.Option(
            metavar="SECONDS",
            help="Wait up to this long for the agent to apply the change. 0 returns at once.",
            min=0,
            max=3600,
        ),
    ] = 30,
    plan: Plan = False,
) -> None:
    """Change a running task's CPUs or memory without restarting it.

    The change is refused if the agent lacks free resources, or if the task
    already uses more memory than the new amount.
    """
    from quorate.cli.commands.task.resize import ResizeOptions, resize

    options = ResizeOptions(task, cpus, mem)
    resize(target, options, wait, is_plan=plan)


top_level = typer.Typer()  # These commands appear directly under `quorate`.


@top_level.command("top")
@on_cluster
def show_busiest(
    target: Target,
    task: Annotated[
        str,
        typer.Argument(metavar="[TASK]", help="Show the recent usage samples of this task only."),
    ] = "",
    *,
    agent: Annotated[
        str,
        typer.Option(
            "--agent", metavar="AGENT", help="Show only the tasks on the agent with this ID."
        ),
    ] = "",
    by: Annotated[
        Literal["cpu", "mem", "io", "net"],
        typer.Option("--by", help="Sort by the usage of this resource, highest first."),
    ] = "cpu",
    count: Annotated[
        int, typer.Option("-n", metavar="N", help="Maximum number of tasks to show.", min=1)
    ] = 30,
    output: Output = "table",
) -> None:
    """List the tasks with the highest resource usage, as measured by their agents."""
    from quorate.cli.commands.task.top import show_busiest, show_samples

    if task:
        show_samples(target, task, output)
    else:
        show_busiest(target, agent, (by, count), output)
