"""Definitions of the `quorate acl` verbs."""

from typing import Annotated

import typer

from protocol.model.access import ACTIONS, SETS
from protocol.support.flags import Yes
from quorate.cli.options import Output, on_cluster
from quorate.cli.target import Target

app = typer.Typer(help="Grant, revoke, list and check access rules.", no_args_is_help=True)

ACTIONS_HELP = f"Comma-separated sets ({', '.join(SETS)}) or actions ({', '.join(ACTIONS)})."

Subject = Annotated[
    str, typer.Argument(metavar="SUBJECT", help="A principal, or a group as group:NAME.")
]
Actions = Annotated[list[str], typer.Argument(metavar="ACTIONS", help=ACTIONS_HELP)]
Role = Annotated[
    str | None,
    typer.Option(
        "--role",
        metavar="ROLE",
        help="The role, which includes its sub-roles. `*` is a role name and not a wildcard.",
        show_default="the whole cluster",
    ),
]
OsUsers = Annotated[
    list[str] | None,
    typer.Option(
        "--os-user",
        metavar="USER",
        help="An operating-system user that tasks may run as, or * for all. Repeatable.",
    ),
]


@app.command("list")
@on_cluster
def list_rules(target: Target, output: Output = "table") -> None:
    """List rules. Without the permission `acl`, only the caller's own rules are listed."""
    from quorate.cli.commands.access import acl_ops

    acl_ops.list_rules(target, output)


@app.command("grant")
@on_cluster
def grant(
    target: Target,
    subject: Subject,
    actions: Actions,
    *,
    role: Role = None,
    os_users: OsUsers = None,
    output: Output = "table",
) -> None:
    """Allow a principal or a group to perform actions, in addition to its present rights."""
    from quorate.cli.commands.access import acl_ops

    acl_ops.grant(target, acl_ops.make_rule(subject, actions, role, os_users or ()), output)


@app.command("revoke")
@on_cluster
def revoke(
    target: Target,
    subject: Subject,
    actions: Annotated[
        list[str] | None,
        typer.Argument(metavar="[ACTIONS]", help=ACTIONS_HELP, show_default="the whole rule"),
    ] = None,
    *,
    role: Role = None,
    os_users: OsUsers = None,
    output: Output = "table",
) -> None:
    """Remove a subject's rule for one role, or only some of its actions or users."""
    from quorate.cli.commands.access import acl_ops

    acl_ops.revoke(target, acl_ops.make_rule(subject, actions or (), role, os_users or ()), output)


@app.command("check")
@on_cluster
def check(
    target: Target,
    actions: Actions,
    *,
    role: Role = None,
    os_user: Annotated[
        str,
        typer.Option(
            metavar="USER",
            help="Check the action `run` for this operating-system user.",
            show_default="the agent's default user",
        ),
    ] = "",
    principal: Annotated[
        str,
        typer.Option(metavar="NAME", help="The principal to check.", show_default="the caller"),
    ] = "",
    output: Output = "table",
) -> None:
    """Show whether actions are allowed, and by which rule. Exit with 1 if any is denied."""
    from quorate.cli.commands.access import acl_ops

    permissions = acl_ops.make_permissions(actions, role, os_user)
    if not acl_ops.check(target, principal, permissions, output):
        raise SystemExit(1)


@app.command("enforce")
@on_cluster
def enforce(
    target: Target,
    *,
    off: Annotated[
        bool,
        typer.Option(
            "--off", help="Give the principals of the credentials files all rights again."
        ),
    ] = False,
    yes: Yes = False,
    output: Output = "table",
) -> None:
    """Apply the rules to the principals of the masters' credentials files too.

    Until then, these principals keep all rights. Principals in the log are always subject to the
    rules.
    """
    from quorate.cli.commands.access import acl_ops

    acl_ops.enforce(target, output, is_enforced=not off, is_agreed=yes)
