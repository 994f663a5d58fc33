"""`quorate reservation`: reserve resources on agents and release them."""

import sys
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated

import typer

from protocol.support.flag_values import duration_flag
from quorate.cli.nouns import group_of
from quorate.cli.options import Plan, on_cluster
from quorate.cli.target import Target

if TYPE_CHECKING:
    from protocol.messages.operator import Done, OperatorMessage
    from protocol.messages.values import Label
    from protocol.resources import Resources

SECOND_NS = 1_000_000_000

app = group_of("reservations", "List, create and remove reservations.")

Agent = Annotated[str, typer.Argument(metavar="AGENT", help="ID or hostname of the agent.")]
Force = Annotated[
    bool,
    typer.Option("--force", help="Also take resources that other roles' quota guarantees need."),
]


@app.command("create")
@on_cluster
def reserve(
    target: Target,
    agent: Agent,
    role: Annotated[
        str, typer.Argument(metavar="ROLE", help="Name of the role, such as eng or eng/search.")
    ],
    resources: Annotated[
        str,
        typer.Argument(
            metavar="RESOURCES",
            help="Resources to reserve, such as cpus:2;mem:4GiB;ports:[31000-31009].",
        ),
    ] = "",
    name: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Name of the reservation. An existing reservation with this name grows.",
            show_default="generated",
        ),
    ] = "",
    source: Annotated[
        str,
        typer.Option(
            "--from", metavar="NAME", help="Take the resources from this existing reservation."
        ),
    ] = "",
    label: Annotated[
        list[str] | None,
        typer.Option(metavar="KEY=VALUE", help="Attach a label to the reservation. Repeatable."),
    ] = None,
    ttl: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            help="Time after which the reservation expires. 0 means never.",
            parser=duration_flag(),
        ),
    ] = 0.0,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Reserve resources on an agent for a role and its descendants.

    Resources that tasks use cannot be reserved. Conflicting offers are rescinded.
    With --from, the new reservation refines the source if ROLE is a descendant of
    the source's role. Otherwise the resources move to ROLE atomically.
    """
    from protocol.messages.operator import ReserveByOperator

    request = ReserveByOperator(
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
    apply_and_print(target, request, plan)


@app.command("remove")
@on_cluster
def unreserve(
    target: Target,
    agent: Agent,
    name: Annotated[str, typer.Argument(metavar="RESERVATION", help="Name of the reservation.")],
    resources: Annotated[
        str,
        typer.Argument(
            metavar="RESOURCES", help="Resources to release.", show_default="the whole reservation"
        ),
    ] = "",
    when_free: Annotated[
        bool,
        typer.Option(
            "--when-free", help="Stop offering the reservation and release it as its tasks end."
        ),
    ] = False,
    plan: Plan = False,
) -> None:
    """Return reserved resources to the parent reservation or to the unreserved pool."""
    from protocol.messages.operator import UnreserveByOperator
    from quorate.cli.target import MisuseError

    if when_free and resources:
        raise MisuseError("--when-free releases the whole reservation; omit RESOURCES")
    request = UnreserveByOperator(
        agent_id=agent,
        reservation=name,
        resources=_parse(resources),
        when_free=when_free,
        plan=plan,
    )
    apply_and_print(target, request, plan)


def apply_and_print(target: Target, request: "OperatorMessage", is_plan: bool) -> None:
    """Request a change and print the masters' description of it.

    Raises: CommandError.
    """
    from quorate.cli.client import run

    done = run(_ask(target, request))
    sys.stdout.write(f"{'would be done: ' if is_plan else ''}{done.text}\n")


async def _ask(target: Target, request: "OperatorMessage") -> "Done":
    """Request a change, first resolving an agent's hostname to its ID."""
    from protocol.messages.operator import Done, ReserveByOperator, UnreserveByOperator
    from quorate.cli.client import connect, send_over
    from quorate.cli.commands.agent.drain import find_agent

    client = await connect(target)
    try:
        if isinstance(request, ReserveByOperator | UnreserveByOperator):
            view = await find_agent(client, request.agent_id)
            request = replace(request, agent_id=view.agent_id)
        return await send_over(client, request, Done)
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
