"""`quorate booking`: manage scheduled and percentage reservations."""

from datetime import UTC
from typing import Annotated

import typer

from quorate.cli.commands.resources.reservations import Force
from quorate.cli.options import Plan, group_of, on_cluster
from quorate.cli.target import Target

app = group_of(
    "bookings", "List, set and remove bookings, which are scheduled or percentage reservations."
)

Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the booking.")]


@app.command("set")
@on_cluster
def set_booking(
    target: Target,
    name: Name,
    role: Annotated[
        str, typer.Argument(metavar="ROLE", help="Name of the role, such as eng or eng/search.")
    ],
    share: Annotated[
        float,
        typer.Option(
            metavar="PERCENT",
            help="Reserve this percentage of each agent's resources.",
            show_default=False,
            min=0,
            max=100,
        ),
    ] = 0.0,
    resources: Annotated[
        str,
        typer.Option(
            metavar="LIST", help="Reserve these resources on each agent, such as cpus:2;mem:4GiB."
        ),
    ] = "",
    where: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=VALUE",
            help="Apply the booking only to agents with this attribute. Repeatable.",
        ),
    ] = None,
    begin: Annotated[
        str,
        typer.Option(
            "--from",
            metavar="TIME",
            help="Start time in UTC, such as 2026-12-24T18:00.",
            show_default="now",
        ),
    ] = "",
    until: Annotated[
        str, typer.Option(metavar="TIME", help="End time in UTC.", show_default="never")
    ] = "",
    cron: Annotated[
        str,
        typer.Option(
            metavar="EXPRESSION",
            help="Cron schedule in UTC on which the booking starts, such as '0 22 * * mon-fri'.",
        ),
    ] = "",
    length: Annotated[
        str,
        typer.Option(
            "--for",
            metavar="DURATION",
            help="Length of each occurrence of a --cron booking, such as 8h.",
        ),
    ] = "",
    announce: Annotated[
        str,
        typer.Option(
            metavar="DURATION",
            help="Start reserving resources as they become free this long before the booking "
            "starts.",
        ),
    ] = "",
    kill: Annotated[
        bool,
        typer.Option(
            "--kill", help="Kill tasks that occupy the booked resources when the booking starts."
        ),
    ] = False,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Reserve part of each matching agent for a role, including agents that join later.

    Pass --share or --resources. The booking starts now and does not end, unless
    you pass --from and --until, or --cron and --for.
    """
    from protocol.messages.operator import SetBooking
    from protocol.messages.values import Attribute, Booking
    from protocol.resources import parse_resources
    from quorate.cli.commands.resources.reservations import apply_and_print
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
    apply_and_print(target, SetBooking(booking=booking, plan=plan), plan)


@app.command("remove")
@on_cluster
def remove_booking(
    target: Target,
    name: Name,
    plan: Plan = False,
) -> None:
    """Remove a booking. Its reservations are released as their tasks end."""
    from protocol.messages.operator import RemoveBooking
    from quorate.cli.commands.resources.reservations import apply_and_print

    apply_and_print(target, RemoveBooking(booking_id=name, plan=plan), plan)
