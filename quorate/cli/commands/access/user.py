"""Definitions of the `quorate user` verbs."""

from typing import Annotated

import typer

from protocol.support.flag_values import duration_flag
from protocol.support.flags import Yes
from quorate.cli.options import Output, on_cluster
from quorate.cli.target import Target

app = typer.Typer(
    help="Add, list, rotate and remove principals. A change takes effect at once.",
    no_args_is_help=True,
)

Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the principal.")]
Groups = Annotated[
    list[str] | None,
    typer.Option("--group", metavar="GROUP", help="Make it a member of this group. Repeatable."),
]
Out = Annotated[
    str,
    typer.Option(
        metavar="FILE",
        help="Write the new credentials file to this path, with mode 600.",
        show_default="stdout",
    ),
]
SecretStdin = Annotated[
    bool,
    typer.Option("--secret-stdin", help="Read the secret from stdin instead of generating one."),
]


@app.command("list")
@on_cluster
def list_users(target: Target, output: Output = "table") -> None:
    """List principals. Without the permission `users`, only the caller is listed."""
    from quorate.cli.commands.access import user_ops

    user_ops.list_users(target, output)


@app.command("add")
@on_cluster
def add_user(
    target: Target,
    name: Name,
    *,
    groups: Groups = None,
    out: Out = "",
    secret_stdin: SecretStdin = False,
    kerberos: Annotated[
        bool,
        typer.Option(
            "--kerberos",
            help="Create no secret. NAME is a Kerberos principal, without the realm if that is "
            "the masters' own.",
        ),
    ] = False,
    output: Output = "table",
) -> None:
    """Add a principal and print its credentials file. The masters store only a verifier.

    The principal has no rights until `quorate acl grant` names it or one of its groups.
    """
    from quorate.cli.commands.access import user_ops

    options = user_ops.SecretOptions(out, secret_stdin, output)
    user_ops.add_user(target, name, groups or (), options, is_kerberos=kerberos)


@app.command("rotate")
@on_cluster
def rotate_user(
    target: Target,
    name: Name,
    *,
    overlap: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(),
            help="Keep the previous secret valid for this long. 0 revokes it at once.",
            show_default="1h",
        ),
    ] = 3600,
    out: Out = "",
    secret_stdin: SecretStdin = False,
    output: Output = "table",
) -> None:
    """Replace a principal's secret and print its new credentials file.

    Every principal may rotate its own secret, which also updates its stored context.
    """
    from quorate.cli.commands.access import user_ops

    user_ops.rotate_user(target, name, overlap, user_ops.SecretOptions(out, secret_stdin, output))


@app.command("remove")
@on_cluster
def remove_user(target: Target, name: Name, *, yes: Yes = False, output: Output = "table") -> None:
    """Remove a principal with its rules, and close its connections."""
    from quorate.cli.commands.access import user_ops

    user_ops.remove_user(target, name, output, is_agreed=yes)


@app.command("groups")
@on_cluster
def set_groups(
    target: Target,
    name: Name,
    groups: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[GROUP]…", help="All groups of the principal.", show_default="print them"
        ),
    ] = None,
    *,
    clear: Annotated[
        bool, typer.Option("--clear", help="Remove the principal from all groups.")
    ] = False,
    output: Output = "table",
) -> None:
    """Print or replace the groups of a principal."""
    from quorate.cli.commands.access import user_ops

    if groups and clear:
        raise typer.BadParameter("pass either groups or --clear")
    if groups or clear:
        user_ops.set_groups(target, name, groups or (), output)
    else:
        user_ops.show_groups(target, name, output)


@app.command("import")
@on_cluster
def import_users(
    target: Target,
    file: Annotated[str, typer.Argument(metavar="FILE", help="A credentials file.")],
    *,
    groups: Groups = None,
    output: Output = "table",
) -> None:
    """Add the users of a credentials file with their present secrets.

    Principals of masters and agents are skipped, and so are those that the log already has.
    """
    from quorate.cli.commands.access import user_ops

    user_ops.import_users(target, file, groups or (), output)
