"""`quorate quota`: manage the guarantees and limits of roles."""

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from quorate.cli.nouns import group_of
from quorate.cli.options import Plan, on_cluster
from quorate.cli.target import MisuseError, Target

if TYPE_CHECKING:
    from protocol.messages.operator import QuotaView
    from protocol.messages.values import Quantity

AMOUNTS = "cpus:4;mem:8GiB;ports:100"
WORDS = ("guarantee", "limit")
Texts = tuple[str, str]  # The unparsed guarantee and limit.

app = group_of(
    "quotas",
    "List quotas and their usage, or set and remove quotas.",
)

Role = Annotated[
    str, typer.Argument(metavar="ROLE", help="Name of the role, such as eng or eng/search.")
]
Force = Annotated[
    bool,
    typer.Option(
        "--force",
        help="Allow guarantees above the cluster's capacity and limits below current usage.",
    ),
]


@app.command("set")
@on_cluster
def set_quota(
    target: Target,
    role: Role,
    guarantee: Annotated[
        list[str] | None,
        typer.Option(
            metavar="AMOUNTS", help=f"Resources guaranteed to the role, such as {AMOUNTS}."
        ),
    ] = None,
    limit: Annotated[
        list[str] | None,
        typer.Option(
            metavar="AMOUNTS", help="Maximum resources that the role may use, such as cpus:8."
        ),
    ] = None,
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Replace the quota of a role. The quota covers the role and its descendants.

    An omitted --guarantee or --limit is removed from the quota, with a warning.
    """
    texts = (";".join(guarantee or ()), ";".join(limit or ()))
    if not any(texts):
        raise typer.BadParameter("pass --guarantee, --limit or both")
    _set(target, {role: texts}, is_forced=force, is_plan=plan)


@app.command("apply")
@on_cluster
def apply_quotas(
    target: Target,
    file: Annotated[
        Path,
        typer.Argument(
            metavar="FILE",
            help="TOML file with one table per role, each with the keys `guarantee` and `limit`.",
        ),
    ],
    force: Force = False,
    plan: Plan = False,
) -> None:
    """Set the quotas of all roles in a file atomically. Other roles keep their quotas."""
    _set(target, read_quotas(file), is_forced=force, is_plan=plan)


@app.command("remove")
@on_cluster
def remove_quota(
    target: Target,
    role: Role,
    plan: Plan = False,
) -> None:
    """Remove a role's guarantee and limit."""
    _set(target, {role: ("", "")}, is_forced=True, is_plan=plan)


def read_quotas(file: Path) -> dict[str, Texts]:
    """Return the guarantee and the limit of each role in a file. Raises: MisuseError."""
    from protocol.parsing.text_files import FileError, read_toml

    try:
        roles = read_toml(str(file))
    except FileError as error:
        raise MisuseError(str(error)) from None
    if not roles:
        raise MisuseError(f"{file} has no roles; add a table such as [eng]")
    for role, quota in roles.items():
        is_table = isinstance(quota, dict)
        if not is_table or set(quota) - set(WORDS) or not all(map(_is_text, quota.values())):
            raise MisuseError(f'{file}: {role}: expected only guarantee = "{AMOUNTS}" and limit')
    return {
        role: (quota.get("guarantee", ""), quota.get("limit", "")) for role, quota in roles.items()
    }


def _is_text(value: object) -> bool:
    return isinstance(value, str)


def _set(target: Target, wanted: dict[str, Texts], *, is_forced: bool, is_plan: bool) -> None:
    from protocol.messages.operator import Done, ListQuotas, RoleQuota, SetQuota
    from quorate.cli.client import ask, fetch_list, run
    from quorate.cli.commands.actions import describe_plan
    from quorate.cli.commands.resources.unknown_names import warn_of_unknown_resources

    first, *others = (
        RoleQuota(
            role, _parse(f"guarantee of {role}", texts[0]), _parse(f"limit of {role}", texts[1])
        )
        for role, texts in wanted.items()
    )
    request = SetQuota(
        role=first.role,
        guarantee=first.guarantee,
        limit=first.limit,
        force=is_forced,
        plan=is_plan,
        others=tuple(others),
    )
    before = run(fetch_list(target, ListQuotas())) if any(map(any, wanted.values())) else []
    done = run(ask(target, request, Done))
    for quota in before:
        _warn_of_removal(quota, wanted.get(quota.role, ("", "")), is_plan=is_plan)
    warn_of_unknown_resources(
        target, (each.name for new in (first, *others) for each in (*new.guarantee, *new.limit))
    )
    planned = describe_plan(done) if is_plan else ""
    for role, texts in wanted.items():
        summary = ", ".join(
            f"{word} {text}" for word, text in zip(WORDS, texts, strict=True) if text
        )
        sys.stdout.write(f"{role}: {summary or 'no quota'}{planned}\n")


def _warn_of_removal(before: "QuotaView", texts: Texts, *, is_plan: bool) -> None:
    """Warn if the new quota has only a guarantee or a limit, and the old quota had the other."""
    from protocol.model.quantities import amounts_of, format_quantities

    for word, old, text in zip(WORDS, (before.guarantee, before.limit), texts, strict=True):
        if old and not text and any(texts):
            amounts = format_quantities(amounts_of(old))
            sys.stderr.write(
                f"quorate: warning: the {word} of {before.role} ({amounts}) "
                f"{'would be' if is_plan else 'was'} removed; give both the guarantee and the "
                "limit to keep it\n"
            )


def _parse(subject: str, text: str) -> "tuple[Quantity, ...]":
    from protocol.model.quantities import listed_quantities, parse_quantities

    try:
        return listed_quantities(parse_quantities(text))
    except ValueError as error:
        raise MisuseError(f"{subject}: {error}") from None
