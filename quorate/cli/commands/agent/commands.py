"""The `quorate agent` subcommands. Without a subcommand, `quorate agent` starts an agent."""

from typing import Annotated

import typer

from protocol.support.flag_values import duration_flag
from protocol.support.flags import Yes
from quorate.cli.completion import complete_ids
from quorate.cli.dispatch import DaemonGroup
from quorate.cli.nouns import noun_of
from quorate.cli.options import Force, Plan, on_cluster
from quorate.cli.target import Target

Agent = Annotated[
    str,
    typer.Argument(
        metavar="AGENT", help="ID or hostname of the agent.", autocompletion=complete_ids("agents")
    ),
]

app = noun_of(
    "agents",
    "Manage agents with a command, or start an agent on this host with the options.",
    cls=DaemonGroup,
)


@app.command("drain")
@on_cluster
def drain(
    target: Target,
    agent: Agent,
    *,
    grace: Annotated[
        float | None,
        typer.Option(
            metavar="DURATION",
            help="Maximum time between a task's kill signal and SIGKILL.",
            show_default="each task's own",
            parser=duration_flag(maximum_s=86_400),
        ),
    ] = None,
    deadline: Annotated[
        float | None,
        typer.Option(
            metavar="DURATION",
            help="Time for all tasks to finish or move before they are killed. 0 kills at once.",
            show_default="10m for service instances, 0 for other tasks",
            parser=duration_flag(maximum_s=30 * 86_400),
        ),
    ] = None,
    mark_gone: Annotated[
        bool,
        typer.Option("--mark-gone", help="Mark the agent as permanently gone once it is empty."),
    ] = False,
    wait: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            help="Wait up to this long for the agent to become empty.",
            parser=duration_flag(maximum_s=30 * 86_400),
        ),
    ] = 0,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Stop offering an agent's resources, move its service instances and kill its other tasks.

    To watch a drain that is already in progress, pass only --wait.
    """
    from quorate.cli.commands.agent import drain as drain_ops

    options = drain_ops.DrainOptions(grace, deadline, mark_gone, force)
    drain_ops.drain(target, agent, options, wait, is_plan=plan)


@app.command("undrain")
@on_cluster
def undrain(target: Target, agent: Agent) -> None:
    """End a drain and offer the agent's resources again. Killed tasks are not restarted."""
    from quorate.cli.commands.agent import drain as drain_ops

    drain_ops.undrain(target, agent)


@app.command("deactivate")
@on_cluster
def deactivate(
    target: Target,
    agent: Agent,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Stop offering an agent's resources. Its tasks keep running."""
    from quorate.cli.commands.agent import drain as drain_ops

    drain_ops.deactivate(target, agent, is_plan=plan, is_forced=force)


@app.command("activate")
@on_cluster
def activate(target: Target, agent: Agent) -> None:
    """Resume offers for an agent that was deactivated or drained."""
    from quorate.cli.commands.agent import drain as drain_ops

    drain_ops.activate(target, agent)


@app.command("release")
@on_cluster
def release(
    target: Target,
    seconds: Annotated[
        float,
        typer.Option(
            "--for",
            metavar="DURATION",
            help="Time after which the guard applies again. 0 restores it now.",
            parser=duration_flag(maximum_s=86_400),
        ),
    ] = 600,
    plan: Plan = False,
) -> None:
    """Suspend the mass-failure guard, so that disconnected agents are marked unreachable."""
    from quorate.cli.commands.agent import failure_guard

    if plan:
        failure_guard.print_release_plan(target)
    else:
        failure_guard.suspend_guard(target, seconds)


@app.command("gone")
@on_cluster
def declare_gone(
    target: Target,
    agent: Agent,
    yes: Yes = False,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Mark a disconnected agent and its tasks as permanently gone.

    Frameworks can replace the tasks immediately. If the agent reconnects, it is
    rejected and kills its tasks. Its volumes are lost, so an agent with volumes
    needs an interactive confirmation or --force.
    """
    from quorate.cli.commands.agent import drain as drain_ops

    drain_ops.declare_gone(target, agent, is_plan=plan, is_agreed=yes, is_forced=force)
