"""Definitions of the `quorate master` verbs for status, membership and leadership."""

from typing import Annotated

import typer

from protocol.support.flag_values import duration_flag
from quorate.cli.dispatch import DaemonGroup
from quorate.cli.nouns import group_of, noun_of
from quorate.cli.options import Plan, on_cluster
from quorate.cli.target import Target

# The default wait of `replace` is long because the new master receives the whole log.
WAIT_S = 600.0

verbs = typer.Typer()
app = noun_of(
    "masters",
    "Manage the masters with a command, or start a master on this host with the options.",
    cls=DaemonGroup,
)
app.add_typer(verbs)
plural_app = group_of("masters", "List the masters, change membership or transfer leadership.")
plural_app.add_typer(verbs)

Address = Annotated[
    str, typer.Argument(metavar="ADDRESS", help="Address (host:port) of the master.")
]
Wait = Annotated[
    float,
    typer.Option(
        metavar="DURATION",
        help="Wait up to this long for the new master to catch up.",
        parser=duration_flag(maximum_s=86_400),
    ),
]


@verbs.command("add")
@on_cluster
def add_master(
    target: Target,
    address: Address,
) -> None:
    """Add a master as a learner, which receives the log but does not vote.

    First start the new master with `quorate master --join LIST`.
    """
    from quorate.cli.commands.masters_ops import add_master

    add_master(target, address)


@verbs.command("promote")
@on_cluster
def promote_master(
    target: Target,
    address: Address,
    wait: Wait = 0,
) -> None:
    """Promote a learner that has caught up to a voter."""
    from quorate.cli.commands.masters_ops import promote_master

    promote_master(target, address, wait)


@verbs.command("remove")
@on_cluster
def remove_master(
    target: Target,
    address: Address,
    plan: Plan = False,
) -> None:
    """Remove a master from the cluster. A leader first transfers its leadership."""
    from quorate.cli.commands.masters_ops import plan_removal, remove_master

    (plan_removal if plan else remove_master)(target, address)


@verbs.command("replace")
@on_cluster
def replace_master(
    target: Target,
    old: Annotated[
        str, typer.Argument(metavar="OLD", help="Address (host:port) of the master to remove.")
    ],
    new: Annotated[
        str, typer.Argument(metavar="NEW", help="Address (host:port) of the master to add.")
    ],
    wait: Wait = WAIT_S,
) -> None:
    """Add NEW, wait until it has caught up, promote it, then remove OLD."""
    from quorate.cli.commands.masters_ops import replace_master

    replace_master(target, old, new, wait)


@verbs.command("transfer")
@on_cluster
def transfer_leadership(
    target: Target,
    address: Address,
) -> None:
    """Transfer leadership to another voter."""
    from quorate.cli.commands.masters_ops import transfer_leadership

    transfer_leadership(target, address)
