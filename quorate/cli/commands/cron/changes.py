"""The `quorate cron` commands that change jobs or start runs."""

import time

import typer

from protocol.support.text import escape
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.definitions import read_definition
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError

API = "/v1/scheduler"
POLL_S = 0.3


def apply(scheduler: SchedulerTarget, file: str) -> None:
    """Apply a definition file and print the effect on each job. Raises: CommandError."""
    definition, client = read_definition(file), SchedulerClient(scheduler)
    try:
        changes = client.request("POST", f"{API}/jobs", definition.value, is_idempotent=True)
    except ApiError as error:
        if error.status != 400:
            raise
        raise definition.refusal(error.body, escape(str(error))) from None
    for name, change in changes.items():
        typer.echo(f"{name} {change}")
    _warn_of_past_times(client, {name for name, each in changes.items() if each != "unchanged"})


def _warn_of_past_times(client: SchedulerClient, names: set[str]) -> None:
    for job in client.get(f"{API}/jobs/summary")["jobs"] if names else ():
        if (name := job["name"]) in names and job["exhausted"] and job["missedCount"]:
            for latest in client.get(f"{API}/runs/{name}", {"limit": 1}):
                if latest["state"] == "missed":
                    remedy = f"change its schedule, or use `quorate cron run {name}`"
                    text = f"warning: {name} will not run: {latest['message']}; {remedy}"
                    typer.echo(escape(text), err=True)


def run(scheduler: SchedulerTarget, job: str, arguments: list[str] | None, *, waits: bool) -> None:
    """Start a run, and print its progress if `waits`. Raises: CommandError."""
    client, path = SchedulerClient(scheduler), f"{API}/runs/{job}"
    number = client.request("POST", path, {"arguments": arguments})["number"]
    typer.echo(f"{job} run {number} created")
    shown = ""
    while waits:
        found = next((each for each in client.get(path) if each["number"] == number), None)
        if found is None:
            raise CommandError(f"run {number} of {job} is no longer in the job's history")
        line = escape(f"{job} run {number} {found['state']}: {found['message']}").rstrip(": ")
        if found["ended"] and found["state"] != "succeeded":
            task = found["taskId"]
            raise CommandError(
                line + (f"; see `quorate task logs {task} --stderr`" if task else "")
            )
        if line != shown:
            typer.echo(shown := line)
        if found["ended"]:
            return
        time.sleep(POLL_S)


def remove(scheduler: SchedulerTarget, job: str, children: str | None) -> None:
    """Remove a job. Raises: CommandError."""
    query = {"children": children} if children else None
    try:
        SchedulerClient(scheduler).request("DELETE", f"{API}/job/{job}", query=query)
    except ApiError as error:
        raise CommandError(str(error).replace("set children", "set --children")) from None
    typer.echo(f"{job} removed")
