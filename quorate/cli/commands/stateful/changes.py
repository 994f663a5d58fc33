"""The `quorate stateful` commands that change a set."""

import typer

from protocol.support.text import escape
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.definitions import Definition
from quorate.cli.commands.frameworks.loader import load_definition
from quorate.cli.commands.frameworks.options import NO_VARIABLES, SchedulerTarget, Variables
from quorate.cli.commands.frameworks.workload_kinds import STATEFUL
from quorate.cli.commands.service.paths import Json
from quorate.cli.commands.service.surviving_volumes import warn_of_surviving_volumes
from quorate.cli.commands.stateful.paths import SETS, set_path
from quorate.cli.commands.stateful.progress import follow_removal, follow_run, follow_sets
from quorate.cli.target import CommandError


def apply(
    scheduler: SchedulerTarget,
    file: str,
    variables: Variables = NO_VARIABLES,
    *,
    is_forced: bool,
    is_dry: bool,
    waits: bool,
) -> None:
    """Create or update the sets in a definition file. Raises: CommandError."""
    client = SchedulerClient(scheduler)
    definition = load_definition(
        client, file, STATEFUL, variables, is_dry=is_dry, is_forced=is_forced
    )
    define(client, definition, is_forced=is_forced, is_dry=is_dry, waits=waits)


def define(
    client: SchedulerClient,
    definition: Definition,
    *,
    is_forced: bool,
    is_dry: bool = False,
    waits: bool,
) -> None:
    """Create or update the sets of a loaded file. Raises: CommandError."""
    query = {"force": is_forced, "dryRun": is_dry}
    try:
        sets = client.request("POST", SETS, definition.value, query=query, is_idempotent=True)
    except ApiError as error:
        if error.status != 422:
            raise CommandError(_in_flags(error)) from None
        raise definition.refusal(error.body, _in_flags(error)) from None
    if is_dry:
        typer.echo(f"{definition.source} is valid")
    else:
        _warn_of_volumes(client.scheduler, sets["sets"])
        _follow(client, [each["id"] for each in sets["sets"]], waits=waits)


def change(
    scheduler: SchedulerTarget, name: str, action: str, body: Json, *, is_forced: bool, waits: bool
) -> None:
    """Request an action on a set, and follow its progress. Raises: CommandError."""
    client, path = SchedulerClient(scheduler), f"{set_path(name)}::{action}"
    try:
        status = client.request(
            "POST", path, body, query={"force": is_forced}, is_idempotent=action == "scale"
        )
    except ApiError as error:
        raise CommandError(_in_flags(error)) from None
    if action == "scale":
        _warn_of_volumes(scheduler, [status])
    _follow(client, [status["id"]], waits=waits)


def run_command(scheduler: SchedulerTarget, name: str, body: Json, *, waits: bool) -> None:
    """Start one of a set's commands, and print each member's output. Raises: CommandError."""
    client = SchedulerClient(scheduler)
    status = client.request("POST", f"{set_path(name)}::run", body)
    if waits:
        follow_run(client, status["id"], status["run"]["number"])
    else:
        _follow(client, [status["id"]], waits=False)


def remove(scheduler: SchedulerTarget, name: str, *, waits: bool) -> None:
    """Remove a set. Raises: CommandError."""
    client = SchedulerClient(scheduler)
    status = client.request("DELETE", set_path(name))
    if waits:
        follow_removal(client, status["id"])


def _warn_of_volumes(scheduler: SchedulerTarget, sets: list[Json]) -> None:
    unplaced = [
        f"{each['id']}-{member['index']}"
        for each in sets
        for member in each["members"]
        if member["hostname"] is None
    ]
    warn_of_surviving_volumes(scheduler, unplaced)


def _follow(client: SchedulerClient, set_ids: list[str], *, waits: bool) -> None:
    if waits:
        follow_sets(client, set_ids)
        return
    for each in set_ids:
        typer.echo(f"{each}: accepted; see `quorate stateful status {each}`")


def _in_flags(error: ApiError) -> str:
    return escape(str(error)).replace("force=true", "--force")
