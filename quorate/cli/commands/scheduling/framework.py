"""Definitions of the `quorate framework` verbs."""

from typing import Annotated

import typer

from protocol.support.flags import Yes
from quorate.cli.completion import complete_ids
from quorate.cli.nouns import group_of
from quorate.cli.options import Follow, Plan, Stderr, Tail, on_cluster
from quorate.cli.target import Target

app = group_of("frameworks", "List, inspect and remove frameworks.")

Framework = Annotated[
    str,
    typer.Argument(
        metavar="FRAMEWORK",
        help="ID or name of the framework.",
        autocompletion=complete_ids("frameworks"),
    ),
]


@app.command("logs")
@on_cluster
def read_logs(
    target: Target,
    framework: Framework,
    *,
    follow: Follow = False,
    stderr: Stderr = False,
    tail: Tail = None,
) -> None:
    """Print the output of all tasks of a framework. Each line starts with the ID of its task.

    With --follow, new tasks are included until the framework is removed or leaves.
    """
    from quorate.cli.commands.task.framework_logs import print_framework_logs
    from quorate.cli.commands.task.logs import LogOptions

    options = LogOptions("stderr" if stderr else "stdout", follow, tail)
    print_framework_logs(target, framework, options)


@app.command("remove", hidden=True)  # The other nouns use this verb.
@app.command("teardown")
@on_cluster
def remove_framework(
    target: Target, framework: Framework, yes: Yes = False, plan: Plan = False
) -> None:
    """Remove a framework permanently and kill its tasks."""
    from quorate.cli.commands.actions import remove_framework

    remove_framework(target, framework, is_plan=plan, is_agreed=yes)
