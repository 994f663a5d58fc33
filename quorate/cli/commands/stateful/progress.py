"""Print the progress of a change of stateful sets until it ends."""

import re
import time
from collections.abc import Iterator

import typer

from protocol.support.text import escape
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.service.paths import Json
from quorate.cli.commands.stateful.paths import set_path
from quorate.cli.commands.task.logs import LogOptions, print_log
from quorate.cli.target import CommandError

POLL_S = 0.5


def follow_sets(client: SchedulerClient, set_ids: list[str]) -> None:
    """Return when the sets have settled. Raises: CommandError if a member keeps failing."""
    shown: dict[str, str] = {}
    for statuses in _poll(client, set_ids):
        for status in statuses:
            line = "{id}: {updated}/{instances} up to date, {ready} ready".format_map(status)
            _show(shown, status["id"], f"{line}; {status['reason']}" if status["reason"] else line)
            if status["state"] == "stalled":
                raise CommandError(escape(_describe_stall(status)))
        if all(each["state"] != "updating" for each in statuses):
            return


def follow_run(client: SchedulerClient, set_id: str, number: int) -> None:
    """Print each member's output when its command ends. Raises: CommandError unless all succeed."""
    shown: dict[str, str] = {}
    printed = 0
    for (status,) in _poll(client, [set_id]):
        run = status["run"]
        if run is None or run["number"] != number:
            raise CommandError("the command has ended, and a later command has replaced its result")
        for result in run["results"][printed:]:
            printed += 1
            _print_result(client, run["command"], result)
        if run["state"] == "succeeded":
            return
        if run["state"] != "running":
            skipped = f"; it did not finish for {', '.join(run['pending'])}" * bool(run["pending"])
            outcome = "failed" if run["state"] == "failed" else "was canceled"
            raise CommandError(f"the command {run['command']} {outcome}{skipped}")
        _show(shown, set_id, f"{run['pending'][0]}: {run['reason'] or 'running ' + run['command']}")


def follow_removal(client: SchedulerClient, set_id: str) -> None:
    """Return when the set's members have stopped. Raises: CommandError."""
    try:
        for (status,) in _poll(client, [set_id]):
            if status["state"] != "removing":
                break
    except ApiError as error:
        if error.status != 404:
            raise
    typer.echo(f"{set_id}: removed")


def _describe_stall(status: Json) -> str:
    members = status["members"][: status["instances"]]
    failing = max(members, key=lambda each: (each["state"] != "ready", each["failures"]))
    tasks = failing["lastTaskIds"] if failing["failures"] else failing["taskIds"]
    logs = f"see `quorate task logs {tasks[0]} --stderr`, and " if tasks else ""
    return (
        f"{status['id']} is stalled, and continues if {failing['name']} becomes ready; "
        f"{logs}apply a corrected definition"
    )


def _poll(client: SchedulerClient, set_ids: list[str]) -> Iterator[list[Json]]:
    try:
        while True:
            yield [client.get(set_path(each)) for each in set_ids]
            time.sleep(POLL_S)
    except KeyboardInterrupt:
        typer.echo("quorate: the change continues; see `quorate stateful list`", err=True)
        raise


def _print_result(client: SchedulerClient, command: str, result: Json) -> None:
    for file in ("stdout",) if result["isSuccess"] else ("stdout", "stderr"):
        try:
            print_log(client.target, result["taskId"], LogOptions(file, False, None))
        except CommandError as error:
            typer.echo(f"quorate: warning: cannot print the command's output: {error}", err=True)
    outcome = "succeeded" if result["isSuccess"] else f"failed: {result['message']}"
    typer.echo(escape(f"{result['member']}: {command} {outcome} (task {result['taskId']})"))


def _show(shown: dict[str, str], set_id: str, line: str) -> None:
    # A countdown alone is no reason for another line.
    if shown.get(set_id) != (key := re.sub(r"for \d+ s", "", line)):
        shown[set_id] = key
        typer.echo(escape(line))
