"""`quorate agent VERB`: what operators do with agents; without a verb it starts one here."""

from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from protocol.support.flags import Yes
from quorate.cli.dispatch import become
from quorate.cli.options import Force, Plan, on_cluster
from quorate.cli.target import Target

Agent = Annotated[str, typer.Argument(metavar="AGENT", help="Its id, or the name of its machine.")]


class AgentGroup(TyperGroup):
    """Hands everything that does not begin with a verb on to the agent's own command line."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if not args or args[0] not in self.commands:
            become("agent", args)
        return super().parse_args(ctx, args)


app = typer.Typer(
    cls=AgentGroup,
    help="Start an agent here (`quorate agent --help`); or drain, undrain, deactivate or "
    "activate one, declare it gone, release those that are held (`quorate agent drain --help`).",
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
            metavar="SECONDS",
            help="From SIGTERM to SIGKILL, at most; as each task wants it unless given.",
            min=0,
            max=86_400,
        ),
    ] = None,
    deadline: Annotated[
        float | None,
        typer.Option(
            metavar="SECONDS",
            help="For tasks to end or be moved before they are killed; 0 unless given.",
            min=0,
            max=30 * 86_400,
        ),
    ] = None,
    mark_gone: Annotated[
        bool, typer.Option("--mark-gone", help="Declare it gone for good once it is empty.")
    ] = False,
    wait: Annotated[
        float,
        typer.Option(metavar="SECONDS", help="Until it is empty.", min=0, max=30 * 86_400),
    ] = 0,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Offer nothing of an agent any more, and kill its tasks.

    With --wait alone, look on at a drain that goes on already.
    """
    from quorate.cli.commands.agent import drain as duty

    terms = duty.DrainTerms(grace, deadline, mark_gone, force)
    duty.drain(target, agent, terms, wait, is_plan=plan)


@app.command("undrain")
@on_cluster
def undrain(target: Target, agent: Agent) -> None:
    """End a drain: offer the agent again; what was killed stays so."""
    from quorate.cli.commands.agent import drain as duty

    duty.undrain(target, agent)


@app.command("deactivate")
@on_cluster
def deactivate(
    target: Target,
    agent: Agent,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Offer nothing of an agent any more; its tasks run on."""
    from quorate.cli.commands.agent import drain as duty

    duty.deactivate(target, agent, is_plan=plan, is_forced=force)


@app.command("activate")
@on_cluster
def activate(target: Target, agent: Agent) -> None:
    """Offer an agent again that was deactivated or drained."""
    from quorate.cli.commands.agent import drain as duty

    duty.activate(target, agent)


@app.command("release")
@on_cluster
def release(
    target: Target,
    seconds: Annotated[
        float,
        typer.Option(
            "--for", metavar="SECONDS", help="After that, many are held again.", min=0, max=86_400
        ),
    ] = 600,
    plan: Plan = False,
) -> None:
    """Let silent agents be given up, however many fell silent at once."""
    from quorate.cli.commands.agent import failure_guard

    if plan:
        failure_guard.tell_silent(target)
    else:
        failure_guard.lift(target, seconds)


@app.command("gone")
@on_cluster
def declare_gone(
    target: Target,
    agent: Agent,
    yes: Yes = False,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Say that an agent that is away never comes back, and that its tasks are dead.

    Frameworks replace them at once. Should it return, it ends its tasks and is refused. Its volumes
    are lost, which takes --force where nobody is asked.
    """
    from quorate.cli.commands.agent import drain as duty

    duty.declare_gone(target, agent, is_plan=plan, is_agreed=yes, is_forced=force)
