"""The `quorate batch` commands that show jobs and users."""

import json
import time
from typing import Any

import typer

from protocol.support.tables import Column
from protocol.support.text import escape
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.lists import print_list
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.output.tables import format_age, size
from quorate.cli.target import MisuseError

Json = dict[str, Any]

ENDED = ("succeeded", "failed", "cancelled")
INDEXES_CHARACTERS_MAX = 200
STYLES = {
    **dict.fromkeys(("running", "succeeded"), "green"),
    **dict.fromkeys(("queued", "retrying", "preempted"), "yellow"),
    **dict.fromkeys(("failed", "lost"), "red"),
}


def _elapsed(start: float, end: float | None = None) -> str:
    return format_age(int(max(0, (end or time.time()) - start) * 1e9))


def _count(title: str, *states: str) -> Column:
    return Column(title, lambda job, _: str(sum(map(job["counts"].get, states))), is_number=True)


def _text(title: str, key: str, **options: bool) -> Column:
    return Column(title, lambda row, _: "-" if row[key] in (None, "") else str(row[key]), **options)


JOB_COLUMNS = (
    _text("JOB", "id"),
    _text("NAME", "name", shrinks=True),
    _text("OWNER", "owner", shrinks=True),
    _text("STATE", "state"),
    _text("PRIORITY", "priority", is_number=True),
    _count("WAITING", "queued", "retrying"),
    _count("RUNNING", "running"),
    _count("SUCCEEDED", "succeeded"),
    _count("FAILED", "failed"),
    Column("AGE", lambda job, _: _elapsed(job["submittedAt"]), is_number=True),
)
ATTEMPT_COLUMNS = (
    _text("JOB", "id"),
    _text("ATTEMPT", "number", is_number=True),
    _text("OUTCOME", "outcome"),
    _text("EXIT", "exitCode", is_number=True),
    Column("TIME", lambda each, _: _elapsed(each["startedAt"], each["endedAt"]), is_number=True),
    _text("HOST", "hostname", shrinks=True),
    _text("TASK", "taskId"),
    _text("MESSAGE", "message", shrinks=True),
)
USER_COLUMNS = (
    _text("USER", "owner"),
    _text("ROLE", "role"),
    Column("WEIGHT", lambda user, _: f"{user['weight']:g}", is_number=True),
    Column("SHARE", lambda user, _: f"{user['share']:.1%}", is_number=True),
    Column("CPUS", lambda user, _: f"{user['cpus']:g}", is_number=True),
    Column("MEMORY", lambda user, _: size(round(user["mem"] * (1 << 20))), is_number=True),
    _text("RUNNING", "running", is_number=True),
    _text("WAITING", "waiting", is_number=True),
)


def get_job(client: SchedulerClient, job_id: str) -> Json:
    """Return a job or an element. Raises: CommandError."""
    if not job_id.replace(".", "", 1).isdecimal():
        raise MisuseError(
            f"{job_id[:80]!r} is not a job ID such as 12 or 12.3; see `quorate batch list`"
        )
    job: Json = client.get(f"/v1/jobs/{job_id}")
    return job


def is_whole_array(job: Json) -> bool:
    """Return whether the view describes an array, and not one of its elements or a single job."""
    return bool(job["array"]) and "." not in job["id"]


def describe_result(job: Json) -> str:
    """Return a job's state, with its counts or with the cause of its failure."""
    if is_whole_array(job):
        counts = ", ".join(f"{count} {state}" for state, count in job["counts"].items() if count)
        failed = job["failedIndexes"]
        if len(failed) > INDEXES_CHARACTERS_MAX:
            failed = failed[:INDEXES_CHARACTERS_MAX].rpartition(",")[0] + ",…"
        return f"{job['state']} ({counts}{f'; failed indexes: {failed}' if failed else ''})"
    (element,) = job["elements"]
    if job["state"] == "retrying":
        return f"retrying in {_elapsed(time.time(), element['retryAt'])}"
    if job["state"] == "failed" and element["attempts"]:
        return f"failed: {element['attempts'][-1]['message']}"
    return str(job["state"])


def list_jobs(scheduler: SchedulerTarget, query: Json, limit: int, output: str) -> None:
    """Print the jobs that match the query. Raises: CommandError."""
    client = SchedulerClient(scheduler)
    jobs: list[Json] = []
    has_more = True
    while has_more and (not limit or len(jobs) < limit):
        bounds = {"after": jobs[-1]["id"] if jobs else 0}
        page = client.get(
            "/v1/jobs", query | bounds | ({"limit": limit - len(jobs)} if limit else {})
        )
        jobs, has_more = jobs + page["jobs"], page["more"]
    print_list(JOB_COLUMNS, jobs, output, STYLES)
    if has_more:
        typer.echo(f"only the first {limit} jobs are listed; --limit 0 lists all", err=True)


def show_status(scheduler: SchedulerTarget, job_id: str, output: str) -> None:
    """Print a job and its attempts. Raises: CommandError."""
    job = get_job(SchedulerClient(scheduler), job_id)
    if output == "json":
        typer.echo(json.dumps(job, indent=2))
        return
    lines = {
        "Job": f"{job['id']} ({job['name']})",
        "State": describe_result(job),
        "Waiting": job["reason"],
        "Owner": f"{job['owner']}, in the role {job['role']}",
        "Priority": job["priority"],
        "Array": job["array"],
        "Submitted": f"{_elapsed(job['submittedAt'])} ago",
    }
    if not is_whole_array(job) and (element := job["elements"][0])["attempts"]:
        lines["Failures"] = (
            f"{element['failures']} (retries: {job['definition'].get('retries', 0)}); not counted: "
            f"{element['preemptions']} preempted, {element['losses']} lost"
        )
    for title, text in lines.items():
        if text != "":
            typer.echo(escape(f"{title + ':':<11}{text}"))
    first = -1 if is_whole_array(job) else 0
    attempts = [{"id": e["id"]} | each for e in job["elements"] for each in e["attempts"][first:]]
    if attempts:
        typer.echo()
        print_list(ATTEMPT_COLUMNS, attempts, "table", STYLES)


def list_users(scheduler: SchedulerTarget, output: str) -> None:
    """Print the users' shares. Raises: CommandError."""
    print_list(USER_COLUMNS, SchedulerClient(scheduler).get("/v1/users"), output, STYLES)
