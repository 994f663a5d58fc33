"""The `quorate cron` commands that change jobs or start runs."""

import time

import typer

from protocol.support.text import escape
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.definitions import Definition
from quorate.cli.commands.frameworks.loader import load_definition
from quorate.cli.commands.frameworks.options import NO_VARIABLES, SchedulerTarget, Variables
from quorate.cli.commands.frameworks.workload_kinds import CRON
from quorate.cli.target import CommandError

API = "/v1/scheduler"
POLL_S = 0.3


def apply(scheduler: SchedulerTarget, file: str, variables: Variables = NO_VARIABLES) -> None:
    """Apply a definition file and print the effect on each job. Raises: CommandError."""
    client = SchedulerClient(scheduler)
    define(client, load_definition(client, file, CRON, variables))


def define(client: SchedulerClient, definition: Definition) -> None:
    """Create or replace the jobs of a loaded file. Raises: CommandError."""
    try:
        changes = client.request("POST", f"{API}/jobs", definition.value, is_idempotent=True)
    except ApiError as error:
        if error.status != 400:
            raise
        raise definition.refusal(error.body, escape(str(error))) from None
    for name, change in changes.items():
        typer.echo(f"{name} {change}")
    _warn_of_idle_jobs(client, changes)


def set_paused(scheduler: SchedulerTarget, job: str, *, is_paused: bool) -> None:
    """Pause or resume a job. Raises: CommandError."""
    path = f"{API}/{'pause' if is_paused else 'resume'}/{job}"
    SchedulerClient(scheduler).request("POST", path, is_idempotent=True)
    typer.echo(escape(f"{job} {'paused' if is_paused else 'resumed'}"))


def _warn_of_idle_jobs(client: SchedulerClient, changes: dict[str, str]) -> None:
    """Name the applied jobs that will not run, because they are paused or their time has passed."""
    for job in client.get(f"{API}/jobs/summary")["jobs"]:
        if (name := job["name"]) not in changes:
            continue
        if job.get("paused"):
            typer.echo(f"warning: {name} stays paused; use `quorate cron resume {name}`", err=True)
        if changes[name] != "unchanged" and job["exhausted"] and job["missedCount"]:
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
