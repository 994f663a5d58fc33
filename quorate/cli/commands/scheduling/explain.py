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
        typer.Argument(metavar="NAME", help="ID or name of the framework, role, task or workload."),
    ],
    output: Output = "table",
) -> None:
    """Explain why a task or workload is waiting, or whether a framework or role gets offers."""
    from quorate.cli.commands.explain import explain

    explain(target, name, output)
