"""`quorate policy`: manage the offer policies of roles."""

import sys
from dataclasses import replace
from typing import Annotated, Any

import typer

from protocol.support.flag_aliases import with_hidden_aliases
from quorate.cli.nouns import group_of
from quorate.cli.options import Plan, on_cluster
from quorate.cli.target import Target

app = group_of("policies", "List, set and remove the offer policies of roles.")

Role = Annotated[
    str, typer.Argument(metavar="ROLE", help="Name of the role, such as eng or eng/search.")
]


OLD_FLAGS = {"--min-offer": "--least", "--preempt": "--reclaim", "--no-preempt": "--no-reclaim"}


@app.command("set", cls=with_hidden_aliases(OLD_FLAGS))
@on_cluster
def set_policy(
    target: Target,
    role: Role,
    least: Annotated[
        str | None,
        typer.Option(
            "--min-offer",
            metavar="AMOUNTS",
            help="Make no offers smaller than this, such as cpus:1;mem:1GiB.",
        ),
    ] = None,
    sharers: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=16,
            metavar="N",
            help="Offer the same resources to up to this many frameworks at once.",
        ),
    ] = None,
    is_open: Annotated[
        bool | None,
        typer.Option(
            "--open/--offers",
            help="With --open, offer only reserved resources and accept transactions on the "
            "rest. With --offers, offer all resources.",
        ),
    ] = None,
    reclaims: Annotated[
        bool | None,
        typer.Option(
            "--preempt/--no-preempt",
            help="Preempt other roles' preemptible tasks while this role is below its fair share.",
        ),
    ] = None,
    plan: Plan = False,
) -> None:
    """Set the offer policy of a role, which descendants without their own policy inherit.

    Options that you omit keep their current values.
    """
    from protocol.model.quantities import listed_quantities, parse_quantities
    from quorate.cli.commands.resources.unknown_names import warn_of_unknown_resources
    from quorate.cli.target import MisuseError

    changed: dict[str, Any] = {"sharers": sharers, "is_open": is_open, "reclaims": reclaims}
    if least is not None:
        try:
            changed["least"] = listed_quantities(parse_quantities(least))
        except ValueError as error:
            raise MisuseError(f"--min-offer: {error}") from None
    changed = {name: value for name, value in changed.items() if value is not None}
    if not changed:
        raise typer.BadParameter(
            "pass at least one of --min-offer, --sharers, --open and --preempt"
        )
    _change(target, role, changed, is_plan=plan)
    warn_of_unknown_resources(target, (each.name for each in changed.get("least", ())))


@app.command("remove")
@on_cluster
def remove_policy(
    target: Target,
    role: Role,
    plan: Plan = False,
) -> None:
    """Remove a role's policy, so that the role inherits its parent's."""
    none = {"least": (), "sharers": 1, "is_open": False, "reclaims": False}
    _change(target, role, none, is_plan=plan)


def _change(target: Target, role: str, changed: dict[str, Any], *, is_plan: bool) -> None:
    from protocol.messages.operator import Done, ListPolicies, PolicyView, SetPolicy
    from protocol.model.quantities import amounts_of, format_quantities
    from quorate.cli.client import ask, fetch_list, run
    from quorate.cli.commands.actions import describe_plan

    async def change() -> tuple[PolicyView, Done]:
        known = {each.role: each for each in await fetch_list(target, ListPolicies())}
        policy: PolicyView = replace(known.get(role, PolicyView(role, sharers=1)), **changed)
        request = SetPolicy(
            role=role,
            least=policy.least,
            sharers=policy.sharers,
            is_open=policy.is_open,
            reclaims=policy.reclaims,
            plan=is_plan,
        )
        return policy, await ask(target, request, Done)

    policy, done = run(change())
    planned = describe_plan(done) if is_plan else ""
    words = [f"minimum offer {format_quantities(amounts_of(policy.least))}"] if policy.least else []
    if policy.sharers > 1:
        words.append(f"shared by up to {policy.sharers}")
    if policy.is_open:
        words.append("open to transactions")
    if policy.reclaims:
        words.append("preempts up to its fair share")
    sys.stdout.write(f"{role}: {', '.join(words) or 'no policy'}{planned}\n")
