"""The arguments of `quorate secret`."""

from typing import Annotated

import typer

from quorate.cli.options import Output, on_cluster
from quorate.cli.target import Target

app = typer.Typer(help="Set, list and remove the secrets of tasks.", no_args_is_help=True)

Name = Annotated[
    str, typer.Argument(metavar="NAME", help="Name of the secret, such as db or tls/key.")
]
Role = Annotated[
    str,
    typer.Option(
        metavar="ROLE",
        help="Role of the secret. The tasks of its sub-roles can use the secret too.",
        show_default="the login's role, or default",
    ),
]
AllRoles = Annotated[
    bool, typer.Option("--all-roles", help="The secret is for the tasks of every role.")
]


@app.command("set")
@on_cluster
def set_secret(
    target: Target,
    name: Name,
    *,
    role: Role = "",
    all_roles: AllRoles = False,
    file: Annotated[
        str,
        typer.Option(
            "--file", metavar="FILE", help="Read the value from this file.", show_default="stdin"
        ),
    ] = "",
    output: Output = "table",
) -> None:
    """Store a secret, or change its value. On a terminal, the command prompts for the value."""
    from quorate.cli.commands.secret import values

    role = values.choose_role(target, role, is_for_all=all_roles)
    values.set_secret(target, role, name, file, output)


@app.command("list")
@on_cluster
def list_secrets(
    target: Target,
    role: Annotated[
        str,
        typer.Option(
            metavar="ROLE",
            help="Show the secrets that this role's tasks get, including inherited ones.",
            show_default="all that you may view",
        ),
    ] = "",
    output: Output = "table",
) -> None:
    """List the names and versions of secrets. No command shows a value."""
    from quorate.cli.commands.secret import values

    values.list_secrets(target, role, output)


@app.command("remove")
@on_cluster
def remove_secret(
    target: Target,
    name: Name,
    *,
    role: Role = "",
    all_roles: AllRoles = False,
    output: Output = "table",
) -> None:
    """Remove a secret. Running tasks keep their copies, and later launches fail."""
    from quorate.cli.commands.secret import values

    role = values.choose_role(target, role, is_for_all=all_roles)
    values.remove_secret(target, role, name, output)


@app.command("add-key")
def add_key(
    file: Annotated[
        str, typer.Argument(metavar="FILE", help="The file that the setting secrets_key names.")
    ],
) -> None:
    """Append a new key to the masters' key file, or create that file."""
    from quorate.cli.commands.secret import keys

    keys.add_key(file)


@app.command("rotate-key")
@on_cluster
def rotate_key(target: Target) -> None:
    """Encrypt all secrets with the newest key, after checking that every master has it."""
    from quorate.cli.commands.secret import keys

    keys.rotate_key(target)
