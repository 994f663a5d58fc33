"""Definition of `quorate explain`."""

from typing import Annotated

import typer

from quorate.cli.options import Output, on_cluster
from quorate.cli.target import Target

app = typer.Typer()


@app.command("explain")
@on_cluster
def explain(
    target: Target,
    name: Annotated[
        str,
        typer.Argument(
            metavar="FRAMEWORK|ROLE|TASK", help="ID or name of the framework, role or task."
        ),
    ],
    output: Output = "table",
) -> None:
    """Explain why a framework or role does or does not receive offers, or why a task is waiting."""
    from quorate.cli.commands.explain import explain

    explain(target, name, output)
