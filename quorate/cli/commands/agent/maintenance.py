"""`quorate maintenance`: windows of time in which agents are to be empty, announced before."""

import sys
from typing import Annotated

import typer

from quorate.cli.options import Force, Plan, group_of, on_cluster
from quorate.cli.target import Target

TIME = "A time (2026-01-31T22:00+00:00), or from now: +90s, +30m, +2h, +3d."

app = group_of(
    "windows", "List maintenance windows and how far they are; or schedule and end them."
)

Name = Annotated[str, typer.Argument(metavar="NAME", help="Of the window.")]


@app.command("schedule")
@on_cluster
def schedule(
    target: Target,
    name: Name,
    agents: Annotated[
        list[str], typer.Argument(metavar="AGENT…", help="Their ids, or names of their machines.")
    ],
    *,
    start: Annotated[str, typer.Option(metavar="TIME", help=TIME)],
    length: Annotated[
        str,
        typer.Option("--for", metavar="DURATION", help="90s, 30m, 2h; open unless given."),
    ] = "",
    grace: Annotated[
        float,
        typer.Option(
            metavar="SECONDS",
            help="From SIGTERM to SIGKILL, at most; 0: as each task wants it.",
            min=0,
            max=86_400,
        ),
    ] = 0,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Announce that agents will be emptied, and ask frameworks to leave them before.

    At the start they drain: what is still there is killed. At the end they are active again.
    """
    from quorate.cli.commands.agent import maintenance_ops

    wanted = maintenance_ops.WindowTerms(name, tuple(agents), start, length, grace, force)
    maintenance_ops.schedule(target, wanted, is_plan=plan)


@app.command("cancel")
@on_cluster
def cancel(
    target: Target,
    name: Name,
) -> None:
    """Call a window off, or end it: its agents are active again."""
    from protocol.messages.operator import Done, EndWindow
    from quorate.cli.client import ask, run

    run(ask(target, EndWindow(name=name), Done))
    sys.stdout.write(f"{name}: cancelled; its agents are active\n")
