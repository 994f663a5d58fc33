"""`quorate version` and `quorate completion`, which need no cluster."""

import sys
from typing import Annotated, Literal

import typer
from typer.completion import get_completion_script  # type: ignore[attr-defined]

from protocol.support.version import program_version

version_app, completion_app = typer.Typer(), typer.Typer()


@version_app.command("version")
def print_version() -> None:
    """Print the version of this installation.

    `quorate master list` and `quorate agent list -o wide` show the versions of the daemons.
    """
    sys.stdout.write(f"quorate {program_version()}\n")


@completion_app.command("completion")
def print_completion_script(
    shell: Annotated[
        Literal["bash", "zsh", "fish"],
        typer.Argument(metavar="SHELL", help="The shell: bash, zsh or fish."),
    ],
) -> None:
    """Print a script that completes commands, options and the IDs of the cluster's objects.

    In bash or zsh, load it with `source <(quorate completion SHELL)`; zsh needs `compinit` first.
    In fish, run `quorate completion fish | source`.
    """
    script = get_completion_script(
        prog_name="quorate", complete_var="_QUORATE_COMPLETE", shell=shell
    )
    sys.stdout.write(f"{script}\n")
