"""`quorate booking`: parts of agents kept for roles, for a while, again and again, or for ever."""

from datetime import UTC
from typing import Annotated

import typer

from quorate.cli.commands.resources.reservations import Force
from quorate.cli.options import Plan, group_of, on_cluster
from quorate.cli.target import Target

app = group_of(
    "bookings", "List the bookings, and what they have of what they want; or set and remove them."
)

Name = Annotated[str, typer.Argument(metavar="NAME")]


@app.command("set")
@on_cluster
def set_booking(
    target: Target,
    name: Name,
    role: Annotated[str, typer.Argument(metavar="ROLE", help="Such as eng or eng/search.")],
    share: Annotated[
        float, typer.Option(metavar="PERCENT", help="Of every agent's amounts.", min=0, max=100)
    ] = 0.0,
    resources: Annotated[
        str, typer.Option(metavar="LIST", help="cpus:2;mem:4GiB of every agent.")
    ] = "",
    where: Annotated[
        list[str] | None, typer.Option(metavar="NAME=VALUE", help="Only agents with this.")
    ] = None,
    begin: Annotated[
        str, typer.Option("--from", metavar="TIME", help="2026-12-24T18:00, in UTC; now.")
    ] = "",
    until: Annotated[str, typer.Option(metavar="TIME", help="For ever unless given.")] = "",
    cron: Annotated[
        str, typer.Option(metavar="EXPRESSION", help="When it begins, in UTC: '0 22 * * mon-fri'.")
    ] = "",
    length: Annotated[
        str, typer.Option("--for", metavar="DURATION", help="Of each time: 8h.")
    ] = "",
    announce: Annotated[
        str,
        typer.Option(metavar="DURATION", help="Put by what becomes free so long before it begins."),
    ] = "",
    kill: Annotated[
        bool, typer.Option("--kill", help="Kill tasks that are in the way when it begins.")
    ] = False,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Keep a part of agents for a role, also of agents that come later.

    Give --share or --resources, and when: from now on, --from and --until, or --cron and --for.
    """
    from protocol.messages.operator import SetBooking
    from protocol.messages.values import Attribute, Booking
    from protocol.resources import parse_resources
    from quorate.cli.commands.resources.reservations import say_done
    from quorate.cli.output.durations import parse_duration, parse_time
    from quorate.cli.target import MisuseError

    try:
        parsed = parse_resources(resources)
        attributes = []
        for text in where or []:
            key, sign, value = text.partition("=")
            if not sign or not key or not value:
                raise ValueError(f"--where: {text!r} is not NAME=VALUE")
            attributes.append(Attribute(key, value))
        booking = Booking(
            id=name,
            role=role,
            share_millionths=round(share * 10_000),
            resources=parsed,
            attributes=tuple(attributes),
            cron=cron,
            duration_ns=parse_duration("--for", length) if length else 0,
            lead_ns=parse_duration("--announce", announce) if announce else 0,
            is_killing=kill,
            is_forced=force,
            begin_ns=parse_time("--from", begin, zone=UTC) if begin else 0,
            end_ns=parse_time("--until", until, zone=UTC) if until else 0,
        )
    except ValueError as error:
        raise MisuseError(str(error)) from None
    say_done(target, SetBooking(booking=booking, plan=plan), plan)


@app.command("remove")
@on_cluster
def remove_booking(
    target: Target,
    name: Name,
    plan: Plan = False,
) -> None:
    """Book this no more; what it reserved is let go as tasks end."""
    from protocol.messages.operator import RemoveBooking
    from quorate.cli.commands.resources.reservations import say_done

    say_done(target, RemoveBooking(booking_id=name, plan=plan), plan)
