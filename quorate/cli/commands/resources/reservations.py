"""`quorate reservations`, `reserve`, `unreserve`: what is kept for whom on which agent."""

import sys
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated

import typer

from quorate.cli.options import Output, Plan, on_cluster
from quorate.cli.target import Target

if TYPE_CHECKING:
    from protocol.messages.operator import Done, OperatorMessage
    from protocol.messages.values import Label
    from protocol.resources import Resources

SECOND_NS = 1_000_000_000

app = typer.Typer()

Agent = Annotated[str, typer.Argument(metavar="AGENT")]
Force = Annotated[
    bool, typer.Option("--force", help="Also what is kept free for others' guarantees.")
]


@app.command("reservations")
@on_cluster
def list_reservations(
    target: Target,
    output: Output = "table",
) -> None:
    """List what is reserved, for which role, and how much of it is in use."""
    from quorate.cli.commands.lists import show_list

    show_list("reservations", target, output)


@app.command("reserve")
@on_cluster
def reserve(
    target: Target,
    agent: Agent,
    role: Annotated[str, typer.Argument(metavar="ROLE", help="Such as eng or eng/search.")],
    resources: Annotated[
        str, typer.Argument(metavar="RESOURCES", help="cpus:2;mem:4GiB;ports:[31000-31009]")
    ] = "",
    name: Annotated[str, typer.Option(metavar="NAME", help="A known one grows.")] = "",
    source: Annotated[
        str, typer.Option("--from", metavar="NAME", help="Take them from this reservation.")
    ] = "",
    label: Annotated[list[str] | None, typer.Option(metavar="KEY=VALUE")] = None,
    ttl: Annotated[
        float, typer.Option(metavar="SECONDS", help="Until it ends; 0: never.", min=0)
    ] = 0.0,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Keep resources of an agent for a role and those below it.

    What tasks use cannot be reserved; offers in the way are taken back.

    With --from, a role below that reservation's gets a part of it, and any other role gets it
    instead, without a moment between.
    """
    from protocol.messages.operator import ReserveByOperator

    question = ReserveByOperator(
        agent_id=agent,
        reservation=name,
        role=role,
        resources=_parse(resources),
        source=source,
        labels=_labels(label or []),
        ttl_ns=round(ttl * SECOND_NS),
        plan=plan,
        force=force,
    )
    say_done(target, question, plan)


@app.command("unreserve")
@on_cluster
def unreserve(
    target: Target,
    agent: Agent,
    name: Annotated[str, typer.Argument(metavar="RESERVATION")],
    resources: Annotated[
        str, typer.Argument(metavar="RESOURCES", help="A part of it; all unless given.")
    ] = "",
    when_free: Annotated[
        bool, typer.Option("--when-free", help="Offer it no more; let go as its tasks end.")
    ] = False,
    plan: Plan = False,
) -> None:
    """Give reserved resources back to what they were reserved from."""
    from protocol.messages.operator import UnreserveByOperator
    from quorate.cli.target import MisuseError

    if when_free and resources:
        raise MisuseError("--when-free lets go of the whole reservation; name no resources")
    question = UnreserveByOperator(
        agent_id=agent,
        reservation=name,
        resources=_parse(resources),
        when_free=when_free,
        plan=plan,
    )
    say_done(target, question, plan)


def say_done(target: Target, question: "OperatorMessage", is_plan: bool) -> None:
    """Ask for a change, and print what the masters say of it.

    Raises: CommandError.
    """
    from quorate.cli.client import run

    done = run(_ask(target, question))
    sys.stdout.write(f"{'would be done: ' if is_plan else ''}{done.text}\n")


async def _ask(target: Target, question: "OperatorMessage") -> "Done":
    """Ask for a change; an agent may be named by its machine."""
    from protocol.messages.operator import Done, ReserveByOperator, UnreserveByOperator
    from quorate.cli.client import ask_over, connect
    from quorate.cli.commands.agent.drain import find_agent

    client = await connect(target)
    try:
        if isinstance(question, ReserveByOperator | UnreserveByOperator):
            view = await find_agent(client, question.agent_id)
            question = replace(question, agent_id=view.agent_id)
        return await ask_over(client, question, Done)
    finally:
        await client.close()


def _parse(text: str) -> "Resources":
    from protocol.resources import parse_resources
    from quorate.cli.target import MisuseError

    try:
        return parse_resources(text)
    except ValueError as error:
        raise MisuseError(str(error)) from None


def _labels(texts: list[str]) -> "tuple[Label, ...]":
    from protocol.messages.values import Label
    from quorate.cli.target import MisuseError

    labels = []
    for text in texts:
        key, sign, value = text.partition("=")
        if not sign or not key:
            raise MisuseError(f"--label: {text!r} is not KEY=VALUE")
        labels.append(Label(key, value))
    return tuple(labels)
