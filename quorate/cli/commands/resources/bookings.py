"""`quorate booking`: manage scheduled and percentage reservations."""

import time
from typing import Annotated

import typer

from protocol.support.flag_values import number_flag
from quorate.cli.commands.resources.reservations import Force
from quorate.cli.nouns import group_of
from quorate.cli.options import Plan, on_cluster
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
            parser=number_flag(0, 100, "%"),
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
            help="Start time, such as 2026-12-24T18:00Z, or an offset from now such as +1h.",
            show_default="now",
        ),
    ] = "",
    until: Annotated[
        str,
        typer.Option(
            metavar="TIME", help="End time, in the same forms as --from.", show_default="never"
        ),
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
    from protocol.parsing.attributes import parse_attribute_list
    from protocol.resources import parse_resources
    from quorate.cli.commands.resources import unknown_names
    from quorate.cli.commands.resources.reservations import apply_and_print
    from quorate.cli.output.durations import parse_duration, parse_start
    from quorate.cli.target import MisuseError

    now_ns = time.time_ns()
    try:
        attributes = parse_attribute_list(";".join(where or ()))
    except ValueError as error:
        raise MisuseError(f"--where: {error}") from None
    if where and not attributes:
        raise MisuseError("--where is empty; pass NAME=VALUE, or omit it to book every agent")
    try:
        parsed = parse_resources(resources)
        booking = Booking(
            id=name,
            role=role,
            share_millionths=round(share * 10_000),
            resources=parsed,
            attributes=tuple(Attribute(*each) for each in attributes.items()),
            cron=cron,
            duration_ns=parse_duration("--for", length) if length else 0,
            lead_ns=parse_duration("--announce", announce) if announce else 0,
            is_killing=kill,
            is_forced=force,
            begin_ns=parse_start("--from", begin, now_ns) if begin else 0,
            end_ns=parse_start("--until", until, now_ns) if until else 0,
        )
    except ValueError as error:
        raise MisuseError(str(error)) from None
    apply_and_print(target, SetBooking(booking=booking, plan=plan), plan)
    unknown_names.warn_of_unknown_resources(target, parsed.quantities)
    unknown_names.warn_of_unknown_attributes(target, attributes)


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
