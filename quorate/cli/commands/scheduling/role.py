"""Definitions of the `quorate role` verbs."""

from typing import Annotated

import typer

from protocol.support.flag_values import number_flag
from quorate.cli.completion import complete_ids
from quorate.cli.nouns import group_of
from quorate.cli.options import Plan, on_cluster
from quorate.cli.target import Target

app = group_of("roles", "List roles with their weights and shares, or set a weight.")


@app.command("weight")
@on_cluster
def set_weight(
    target: Target,
    role: Annotated[
        str,
        typer.Argument(
            metavar="ROLE",
            help="Name of the role, such as eng or eng/search.",
            autocompletion=complete_ids("roles"),
        ),
    ],
    weight: Annotated[
        float,
        typer.Argument(
            parser=number_flag(0.001, 1_000_000),
            metavar="WEIGHT",
            help="New weight, relative to the role's siblings.",
        ),
    ],
    plan: Plan = False,
) -> None:
    """Set a role's fair-share weight. The default weight is 1."""
    from quorate.cli.commands.actions import set_weight

    set_weight(target, role, round(weight * 1000), is_plan=plan)
