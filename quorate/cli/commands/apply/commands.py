"""The arguments and help of `quorate apply` and `quorate plan`."""

from typing import Annotated

import typer

from protocol.support.flags import Yes, with_option_group
from quorate.cli.commands.frameworks.options import (
    DefinitionFile,
    SchedulerTarget,
    Var,
    VarFile,
    Variables,
)
from quorate.cli.options import Credentials, Insecure, Masters, Output

apply_app, plan_app = typer.Typer(), typer.Typer()

Force = Annotated[
    bool,
    typer.Option(
        "--force",
        help="For services and stateful sets, override a running deployment, a lack of room and a "
        "missing quorum.",
    ),
]


def _gather(
    masters: Masters = "", credentials: Credentials = "", insecure: Insecure = False
) -> SchedulerTarget:
    """Return the cluster. The kind of each document selects the scheduler."""
    return SchedulerTarget("", "", "", masters, credentials, insecure)


@apply_app.command("apply")
@with_option_group(_gather)
def apply(
    cluster: SchedulerTarget,
    file: DefinitionFile,
    var: Var = None,
    var_file: VarFile = None,
    yes: Yes = False,
    force: Force = False,
    detach: Annotated[
        bool, typer.Option("-d", "--detach", help="Return without waiting for the workloads.")
    ] = False,
) -> None:
    """Create or update the services, stateful sets, elastic clusters and jobs in a file.

    The whole file is checked before anything changes. Deleting a volume needs a confirmation.
    """
    from quorate.cli.commands.apply import changes

    variables = Variables(var or (), var_file or ())
    changes.apply(cluster, file, variables, is_forced=force, is_agreed=yes, waits=not detach)


@plan_app.command("plan")
@with_option_group(_gather)
def plan(
    cluster: SchedulerTarget,
    file: DefinitionFile,
    var: Var = None,
    var_file: VarFile = None,
    force: Force = False,
    output: Output = "table",
) -> None:
    """Show what `apply` would change. Exit with 1 if it would be refused."""
    from quorate.cli.commands.apply import changes

    changes.plan(cluster, file, Variables(var or (), var_file or ()), output, is_forced=force)
