"""`quorate maintenance`: schedule windows during which agents are drained."""

import sys
from typing import Annotated

import typer

from protocol.support.flag_values import duration_flag
from quorate.cli.nouns import group_of
from quorate.cli.options import Force, Plan, on_cluster
from quorate.cli.target import Target

TIME = (
    "Start of the window: a time such as 2026-01-31T22:00+00:00, or an offset from now such as "
    "+90s, +30m, +2h or +3d."
)

app = group_of("windows", "List, schedule and cancel maintenance windows.")

Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the maintenance window.")]


@app.command("schedule")
@on_cluster
def schedule(
    target: Target,
    name: Name,
    agents: Annotated[
        list[str], typer.Argument(metavar="AGENT…", help="IDs or hostnames of the agents.")
    ],
    *,
    start: Annotated[str, typer.Option(metavar="TIME", help=TIME)],
    length: Annotated[
        str,
        typer.Option(
            "--for",
            metavar="DURATION",
            help="Length of the window, such as 90s, 30m or 2h.",
            show_default="until cancelled",
        ),
    ] = "",
    grace: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            help="Maximum time between a task's kill signal and SIGKILL.",
            show_default="each task's own",
            parser=duration_flag(maximum_s=86_400),
        ),
    ] = 0,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Schedule a maintenance window and send inverse offers to the affected frameworks.

    When the window starts, the agents are drained and their remaining tasks are
    killed. When it ends, they become active again.
    """
    from quorate.cli.commands.agent import maintenance_ops

    wanted = maintenance_ops.WindowOptions(name, tuple(agents), start, length, grace, force)
    maintenance_ops.schedule(target, wanted, is_plan=plan)


@app.command("cancel")
@on_cluster
def cancel(
    target: Target,
    name: Name,
) -> None:
    """Cancel a scheduled or running window and reactivate its agents."""
    from protocol.messages.operator import Done, EndWindow
    from quorate.cli.client import ask, run

    run(ask(target, EndWindow(name=name), Done))
    sys.stdout.write(f"{name}: cancelled; its agents are active\n")
