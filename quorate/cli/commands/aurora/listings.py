"""The `quorate aurora` commands that show jobs and updates."""

import json
import time
from fnmatch import fnmatchcase

import typer

from protocol.support.tables import Column
from protocol.support.text import escape
from quorate.cli.commands.aurora.arguments import JOBS, Json, read_key, read_selection
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.lists import print_list
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError

STYLES = {
    **dict.fromkeys(("RUNNING", "FINISHED", "ROLLED_FORWARD"), "green"),
    **dict.fromkeys(("PENDING", "STARTING", "ROLLING_FORWARD", "ROLLING_BACK"), "yellow"),
    **dict.fromkeys(("FAILED", "THROTTLED", "PARTITIONED", "ROLLED_BACK"), "red"),
}


def format_time(at: float) -> str:
    """Format a time in UTC."""
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(at))


def _ports(instance: Json) -> str:
    return ",".join(f"{name}={number}" for name, number in instance["ports"].items()) or "-"


JOB_COLUMNS = (
    Column("JOB", lambda job, _: job["key"]),
    Column("KIND", lambda job, _: job["kind"]),
    Column("TIER", lambda job, _: job["tier"]),
    Column("RUNNING", lambda job, _: f"{job['running']}/{job['active']}", is_number=True),
    Column("SCHEDULE", lambda job, _: job["cron_schedule"] or "-", shrinks=True),
    Column("UPDATE", lambda job, _: job["update"] or "-", shrinks=True),
)
INSTANCE_COLUMNS = (
    Column("INSTANCE", lambda each, _: str(each["instance"]), is_number=True),
    Column("STATE", lambda each, _: each["state"]),
    Column("VERSION", lambda each, _: each["version"]),
    Column("HOST", lambda each, _: each["host"] or "-", shrinks=True),
    Column("PORTS", lambda each, _: _ports(each), shrinks=True),
    Column("TASK", lambda each, _: each["task_id"] or "-", shrinks=True),
    Column("MESSAGE", lambda each, _: each["message"] or "-", shrinks=True),
)
UPDATE_COLUMNS = (
    Column("ID", lambda each, _: each["id"]),
    Column("KIND", lambda each, _: each["kind"]),
    Column("STATUS", lambda each, _: each["status"]),
    Column("DONE", lambda each, _: f"{each['finished']}/{each['instances']}", is_number=True),
    Column("STARTED", lambda each, _: format_time(each["started_at"])),
)


def list_jobs(scheduler: SchedulerTarget, prefix: str, output: str) -> None:
    """Print the jobs whose keys start with parts that match the prefix."""
    patterns = [each for each in prefix.split("/") if each]
    jobs = SchedulerClient(scheduler).get(JOBS)
    matching = [job for job in jobs if all(map(fnmatchcase, job["key"].split("/"), patterns))]
    print_list(JOB_COLUMNS, matching, output, STYLES)


def show_status(scheduler: SchedulerTarget, text: str, output: str) -> None:
    """Print one job with its instances."""
    key, numbers = read_selection(text)
    job = SchedulerClient(scheduler).get(f"{JOBS}/{key}")
    if numbers is not None:
        job["instances"] = [each for each in job["instances"] if each["instance"] in numbers]
    if output == "json":
        typer.echo(json.dumps(job, indent=2))
        return
    typer.echo(
        f"{key}: {job['kind']}, {job['tier']}, version {job['version']}, "
        f"{job['running']} of {job['active']} active instances running"
    )
    if job["cron_schedule"]:
        next_run = format_time(job["next_run_at"])
        typer.echo(f"Schedule: {escape(job['cron_schedule'])}; the next run is at {next_run}")
    if job["update"]:
        typer.echo(f"Update: {job['update']}")
    if job["instances"]:
        print_list(INSTANCE_COLUMNS, job["instances"], output, STYLES)


def list_updates(scheduler: SchedulerTarget, text: str, output: str) -> None:
    """Print a job's updates."""
    updates = SchedulerClient(scheduler).get(f"{JOBS}/{read_key(text)}/updates")
    print_list(UPDATE_COLUMNS, updates, output, STYLES)


def show_update(scheduler: SchedulerTarget, text: str, output: str) -> None:
    """Print a job's latest update."""
    key = read_key(text)
    updates = SchedulerClient(scheduler).get(f"{JOBS}/{key}/updates")
    if not updates:
        raise CommandError(f"{key} has had no update")
    if output == "json":
        typer.echo(json.dumps(updates[-1], indent=2))
        return
    print_list(UPDATE_COLUMNS, updates[-1:], output, STYLES)
    typer.echo()
    for event in updates[-1]["events"]:
        print_event(event)


def print_event(event: Json) -> None:
    """Print one event of an update."""
    typer.echo(f"{format_time(event['at'])}  {escape(event['text'])}")
