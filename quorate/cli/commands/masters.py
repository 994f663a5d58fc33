"""`quorate masters`: who leads and who belongs, and how that is changed while they work."""

from typing import Annotated

import typer

from quorate.cli.options import Plan, group_of, on_cluster
from quorate.cli.target import Target

WAIT_S = 600.0  # of a replacement: a new master is sent the whole log

app = group_of(
    "masters",
    "Ask every master how it is; or change who belongs and who leads.",
)

Address = Annotated[str, typer.Argument(metavar="ADDRESS", help="host:port of the master.")]
Wait = Annotated[
    float, typer.Option(metavar="SECONDS", help="For it to catch up.", min=0, max=86_400)
]


@app.command("add")
@on_cluster
def add_master(
    target: Target,
    address: Address,
) -> None:
    """Send a new master everything; it counts for nothing until it is promoted.

    Start it with `quorate master --join LIST` first.
    """
    from quorate.cli.commands.masters_ops import add_master

    add_master(target, address)


@app.command("promote")
@on_cluster
def promote_master(
    target: Target,
    address: Address,
    wait: Wait = 0,
) -> None:
    """Make a master that was added and has caught up a voter."""
    from quorate.cli.commands.masters_ops import promote_master

    promote_master(target, address, wait)


@app.command("remove")
@on_cluster
def remove_master(
    target: Target,
    address: Address,
    plan: Plan = False,
) -> None:
    """Let a master belong no more; a leading one hands leadership over."""
    from quorate.cli.commands.masters_ops import plan_removal, remove_master

    (plan_removal if plan else remove_master)(target, address)


@app.command("replace")
@on_cluster
def replace_master(
    target: Target,
    old: Annotated[str, typer.Argument(metavar="OLD", help="host:port of the one that goes.")],
    new: Annotated[str, typer.Argument(metavar="NEW", help="host:port of the one that comes.")],
    wait: Wait = WAIT_S,
) -> None:
    """Add NEW, wait until it has caught up, promote it, then remove OLD."""
    from quorate.cli.commands.masters_ops import replace_master

    replace_master(target, old, new, wait)


@app.command("transfer")
@on_cluster
def transfer_leadership(
    target: Target,
    address: Address,
) -> None:
    """Let this voter lead."""
    from quorate.cli.commands.masters_ops import transfer_leadership

    transfer_leadership(target, address)
