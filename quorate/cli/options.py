"""Options that many commands share."""

from collections.abc import Callable
from functools import partial
from typing import Annotated, Literal, TypeAlias

import typer

from protocol.support.flags import with_option_group
from quorate.cli.completion import complete_ids
from quorate.cli.target import DEFAULT_MASTERS, Target, find_target

FindTarget: TypeAlias = Callable[[], Target]

Masters = Annotated[
    str,
    typer.Option(
        envvar="QUORATE_MASTERS",
        help="Comma-separated host:port addresses of the masters.",
        show_default=f"the running dev cluster, the stored context, or {DEFAULT_MASTERS}",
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
    str,
    typer.Argument(
        metavar="TASK",
        help="ID of the task, as TASK or FRAMEWORK/TASK.",
        autocompletion=complete_ids("tasks"),
    ),
]
Follow = Annotated[
    bool, typer.Option("-f", "--follow", help="Keep printing output until the tasks end.")
]
Stderr = Annotated[bool, typer.Option("--stderr", help="Print stderr instead of stdout.")]
Tail = Annotated[
    int | None,
    typer.Option(
        "-n",
        "--tail",
        metavar="N",
        min=-1,
        max=1_000_000_000,
        help="Start at the last N lines of each task's output. -1 selects all lines.",
        show_default="all",
    ),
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
    # The group's values already include the environment.
    if not _is_on_command_line(context, "masters"):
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
