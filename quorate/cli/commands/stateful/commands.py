"""The arguments and help of `quorate stateful`. Each command imports its implementation."""

from typing import Annotated

import typer

from protocol.support.flags import Yes, confirm
from quorate.cli.commands.frameworks.options import (
    DefinitionFile,
    ListOutput,
    SchedulerTarget,
    Var,
    VarFile,
    Variables,
    on_scheduler,
)
from quorate.cli.options import Follow, Output, Stderr, Tail

app = typer.Typer(
    help="Run stateful sets, such as Kafka or Cassandra, in the services scheduler.",
    no_args_is_help=True,
)
on_services = on_scheduler("service", "services")

Set = Annotated[str, typer.Argument(metavar="SET", help="The set's id, such as /kafka.")]
OneMember = Annotated[
    int | None,
    typer.Option(metavar="N", min=0, help="The number of one member.", show_default="all members"),
]
Force = Annotated[bool, typer.Option("--force", help="Stop members even without a quorum.")]
Detach = Annotated[bool, typer.Option("-d", "--detach", help="Return without waiting.")]


@app.command("apply")
@on_services
def apply(
    scheduler: SchedulerTarget,
    file: DefinitionFile,
    force: Annotated[
        bool,
        typer.Option(
            "--force", help="Create a set that does not fit yet, or update one without a quorum."
        ),
    ] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only validate the file.")] = False,
    detach: Detach = False,
    var: Var = None,
    var_file: VarFile = None,
) -> None:
    """Create or update the sets in a file. Exit with 1 if a member keeps failing."""
    from quorate.cli.commands.stateful import changes

    variables = Variables(var or (), var_file or ())
    changes.apply(scheduler, file, variables, is_forced=force, is_dry=dry_run, waits=not detach)


@app.command("list")
@on_services
def list_sets(scheduler: SchedulerTarget, output: ListOutput = "table") -> None:
    """List the sets with their states and numbers of ready members."""
    from quorate.cli.commands.stateful import listings

    listings.list_sets(scheduler, output)


@app.command("status")
@on_services
def status(scheduler: SchedulerTarget, name: Set, output: Output = "table") -> None:
    """Show a set's members with their addresses, and the reason for which it is waiting."""
    from quorate.cli.commands.stateful import listings

    listings.show_status(scheduler, name, output)


@app.command("scale")
@on_services
def scale(
    scheduler: SchedulerTarget,
    name: Set,
    instances: Annotated[int, typer.Argument(metavar="N", min=0, help="The number of members.")],
    force: Force = False,
    detach: Detach = False,
) -> None:
    """Set the number of members. Stopped members keep their volumes and ports."""
    from quorate.cli.commands.stateful.changes import change

    change(scheduler, name, "scale", {"instances": instances}, is_forced=force, waits=not detach)


@app.command("restart")
@on_services
def restart(
    scheduler: SchedulerTarget,
    name: Set,
    member: OneMember = None,
    force: Force = False,
    detach: Detach = False,
) -> None:
    """Restart the members one at a time, each only while the others form a quorum."""
    from quorate.cli.commands.stateful.changes import change

    change(scheduler, name, "restart", {"member": member}, is_forced=force, waits=not detach)


@app.command("replace")
@on_services
def replace(
    scheduler: SchedulerTarget,
    name: Set,
    member: Annotated[int, typer.Argument(metavar="N", min=0, help="The member's number.")],
    yes: Yes = False,
    force: Force = False,
    detach: Detach = False,
) -> None:
    """Delete a member's volumes, and start it with empty ones on any suitable agent."""
    from quorate.cli.commands.stateful.changes import change

    confirm(f"Replace member {member} of {name} and delete its volumes?", is_agreed=yes)
    change(scheduler, name, "replace", {"member": member}, is_forced=force, waits=not detach)


@app.command("run")
@on_services
def run(
    scheduler: SchedulerTarget,
    name: Set,
    command: Annotated[
        str, typer.Argument(metavar="COMMAND", help="The name of one of the set's commands.")
    ],
    arguments: Annotated[
        list[str] | None,
        typer.Argument(metavar="[ARGUMENT]...", help="Its arguments. Put -- before any flags."),
    ] = None,
    member: OneMember = None,
    detach: Detach = False,
) -> None:
    """Run a command member by member. Stop and exit with 1 at the first failure."""
    from quorate.cli.commands.stateful import changes

    body = {"command": command, "arguments": arguments or [], "member": member}
    changes.run_command(scheduler, name, body, waits=not detach)


@app.command("cancel")
@on_services
def cancel(scheduler: SchedulerTarget, name: Set) -> None:
    """Kill the running command, and skip the remaining members."""
    from quorate.cli.commands.stateful.changes import change

    change(scheduler, name, "cancel", {}, is_forced=False, waits=False)


@app.command("remove")
@on_services
def remove(scheduler: SchedulerTarget, name: Set, yes: Yes = False, detach: Detach = False) -> None:
    """Stop a set and delete its volumes."""
    from quorate.cli.commands.stateful import changes

    confirm(f"Remove {name} and delete its volumes?", is_agreed=yes)
    changes.remove(scheduler, name, waits=not detach)


@app.command("logs")
@on_services
def logs(
    scheduler: SchedulerTarget,
    name: Set,
    follow: Follow = False,
    stderr: Stderr = False,
    tail: Tail = None,
) -> None:
    """Print the output of the members, with the task's id before each line."""
    from quorate.cli.commands.service.logs import print_member_logs
    from quorate.cli.commands.stateful.paths import set_path
    from quorate.cli.commands.task.logs import LogOptions

    options = LogOptions("stderr" if stderr else "stdout", follow, tail)
    print_member_logs(scheduler, set_path(name), options)
