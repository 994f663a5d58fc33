"""Options that many commands share."""

from collections.abc import Callable
from functools import partial
from typing import Annotated, Literal, TypeAlias

import typer

from protocol.support.flags import gathered_by
from quorate.cli.target import Target, find_target

FindTarget: TypeAlias = Callable[[], Target]

Masters = Annotated[
    str, typer.Option(envvar="QUORATE_MASTERS", help="host:port,… of the masters.", metavar="LIST")
]
Credentials = Annotated[
    str,
    typer.Option(envvar="QUORATE_CREDENTIALS", help="File with our secret.", metavar="FILE"),
]
Insecure = Annotated[bool, typer.Option("--insecure", help="The masters ask for no secret.")]
Force = Annotated[
    bool, typer.Option("--force", help="Though these agents are needed, or keep data: see --plan.")
]
Plan = Annotated[bool, typer.Option("--plan", help="Say what would happen, and do nothing.")]
Output = Annotated[Literal["table", "json"], typer.Option("-o", "--output", help="How to print.")]


def target_of(
    context: typer.Context,
    masters: Masters = "",
    credentials: Credentials = "",
    insecure: Insecure = False,
) -> Target:
    """Return the cluster that was named after a group's verb, else before it, else around us.

    Raises: MisuseError.
    """
    before = context.obj or ("", "", False)
    if not _is_said(context, "masters"):  # but in the environment, which the group has read, too
        masters = before[0] or masters
    if not _is_said(context, "credentials"):
        credentials = before[1] or credentials
    return find_target(masters, credentials, insecure or before[2])


def target_later(
    masters: Masters = "", credentials: Credentials = "", insecure: Insecure = False
) -> FindTarget:
    """Return how to find the cluster, for commands that may need none."""
    return partial(find_target, masters, credentials, insecure)


on_cluster = gathered_by(target_of)
may_ask_cluster = gathered_by(target_later)


def _is_said(context: typer.Context, option: str) -> bool:
    """Whether the command line itself has this option, behind the verb."""
    source = context.get_parameter_source(option)
    return source is not None and source.name == "COMMANDLINE"


def group_of(what: str, text: str) -> typer.Typer:
    """Return a group of verbs that without one lists what there is."""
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

            show_list(what, find_target(masters, credentials, insecure), output)

    return group
