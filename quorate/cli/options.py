"""Options that many commands share."""

from collections.abc import Callable
from functools import partial
from typing import Annotated, Literal, TypeAlias

import typer

from protocol.support.flags import with_option_group
from quorate.cli.target import DEFAULT_MASTERS, Target, find_target

FindTarget: TypeAlias = Callable[[], Target]

Masters = Annotated[
    str,
    typer.Option(
        envvar="QUORATE_MASTERS",
        help="Comma-separated host:port addresses of the masters.",
        show_default=f"the running dev cluster, or {DEFAULT_MASTERS}",
        metavar="LIST",
    ),
]
Credentials = Annotated[
    str,
    typer.Option(
        envvar="QUORATE_CREDENTIALS",
        help="Credentials file for authenticating to the cluster.",
        metavar="FILE",
    ),
]
Insecure = Annotated[
    bool, typer.Option("--insecure", help="Connect without authentication. For local testing only.")
]
Force = Annotated[
    bool,
    typer.Option(
        "--force",
        help="Proceed even if the cluster needs these agents or their volumes would be lost. See "
        "--plan.",
    ),
]
Plan = Annotated[bool, typer.Option("--plan", help="Show the effects without making the change.")]
Task = Annotated[
    str, typer.Argument(metavar="TASK", help="ID of the task, as TASK or FRAMEWORK/TASK.")
]
Output = Annotated[Literal["table", "json"], typer.Option("-o", "--output", help="Output format.")]


def target_of(
    context: typer.Context,
    masters: Masters = "",
    credentials: Credentials = "",
    insecure: Insecure = False,
) -> Target:
    """Return the target cluster. Options after a subcommand override those of its group.

    Raises: MisuseError.
    """
    before = context.obj or ("", "", False)
    if not _is_on_command_line(
        context, "masters"
    ):  # The group's value already includes the environment.
        masters = before[0] or masters
    if not _is_on_command_line(context, "credentials"):
        credentials = before[1] or credentials
    return find_target(masters, credentials, insecure or before[2])


def target_later(
    masters: Masters = "", credentials: Credentials = "", insecure: Insecure = False
) -> FindTarget:
    """Return a function that finds the cluster, for commands that may not need one."""
    return partial(find_target, masters, credentials, insecure)


on_cluster = with_option_group(target_of)
on_optional_cluster = with_option_group(target_later)


def _is_on_command_line(context: typer.Context, option: str) -> bool:
    """Return whether this option appears on the command line after the subcommand."""
    source = context.get_parameter_source(option)
    return source is not None and source.name == "COMMANDLINE"


def group_of(subject: str, text: str) -> typer.Typer:
    """Return a command group that lists objects of this kind if it has no subcommand."""
    group = typer.Typer(no_args_is_help=False)

    @group.callback(invoke_without_command=True, help=text)
    def show(
        context: typer.Context,
        masters: Masters = "",
        credentials: Credentials = "",
        insecure: Insecure = False,
        output: Output = "table",
    ) -> None:
        context.obj = (masters, credentials, insecure)
        if context.invoked_subcommand is None:
            from quorate.cli.commands.lists import show_list

            show_list(subject, find_target(masters, credentials, insecure), output)

    return group
