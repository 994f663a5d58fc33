"""The `quorate cron` commands that show jobs and runs."""

import graphlib
import json
from collections.abc import Sequence
from typing import Any

import typer

from protocol.support.tables import Column
from protocol.support.text import escape
from quorate.cli.commands.cron.changes import API
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.lists import print_list
from quorate.cli.commands.frameworks.options import SchedulerTarget

LATEST_RUNS = 5
STYLES = {
    **dict.fromkeys(("success", "succeeded", "running"), "green"),
    **dict.fromkeys(("queued", "pending", "retrying", "missed", "disabled", "paused"), "yellow"),
    **dict.fromkeys(("failure", "failed", "lost"), "red"),
}

Json = dict[str, Any]


def _time(text: str) -> str:
    return f"{text[:19]}Z" if text else "-"


def _trigger(job: Json) -> str:
    if job["parents"]:
        return f"after {', '.join(job['parents'])}"
    return f"{job['schedule']} {job['scheduleTimeZone']}".strip()


def _state(job: Json) -> str:
    if job["state"] != "idle":
        return str(job["state"])
    if job.get("paused"):
        return "paused"
    return "disabled" if job["disabled"] else "exhausted" if job["exhausted"] else "idle"


def _duration(run: Json) -> str:
    return "-" if run["durationSeconds"] is None else f"{run['durationSeconds']:.1f}s"


def _message(run: Json) -> str:
    until = f"also until {_time(run['lastDue'])}: " if run["lastDue"] != run["due"] else ""
    return f"{until}{run['message']}" or "-"


JOB_COLUMNS = (
    Column("JOB", lambda job, _: job["name"], shrinks=True),
    Column("TRIGGER", lambda job, _: _trigger(job), shrinks=True),
    Column("STATE", lambda job, _: _state(job)),
    Column("LAST", lambda job, _: job["status"]),
    Column("NEXT RUN", lambda job, _: _time(job["nextRun"])),
)
RUN_COLUMNS = (
    Column("RUN", lambda run, _: str(run["number"]), is_number=True),
    Column("DUE", lambda run, _: _time(run["due"])),
    Column("STATE", lambda run, _: run["state"]),
    Column("TIME", lambda run, _: _duration(run), is_number=True),
    Column("RETRIES", lambda run, _: str(run["retries"]), is_number=True),
    Column("TASK", lambda run, _: run["taskId"] or "-", shrinks=True),
    Column("MESSAGE", lambda run, _: _message(run), shrinks=True),
)
GRAPH_COLUMNS = (
    Column("STAGE", lambda job, _: str(job["stage"]), is_number=True),
    *JOB_COLUMNS[:4],
)


def list_jobs(scheduler: SchedulerTarget, output: str) -> None:
    """Print all jobs."""
    _show(JOB_COLUMNS, SchedulerClient(scheduler).get(f"{API}/jobs/summary")["jobs"], output)


def list_runs(scheduler: SchedulerTarget, job: str, output: str) -> None:
    """Print a job's runs."""
    _show(RUN_COLUMNS, SchedulerClient(scheduler).get(f"{API}/runs/{job}"), output)


def show_status(scheduler: SchedulerTarget, name: str, output: str) -> None:
    """Print one job with its latest runs."""
    client = SchedulerClient(scheduler)
    job = client.get(f"{API}/status/{name}")
    runs = client.get(f"{API}/runs/{name}", {"limit": LATEST_RUNS})
    if output == "json":
        typer.echo(json.dumps(job | {"runs": runs}, indent=2))
        return
    times = job["runTimes"]
    spread = f"median {times['median']:.1f}s, mean {times['mean']:.1f}s"
    lines = {
        "Job": job["name"],
        "Command": job["command"].strip(),
        "Trigger": _trigger(job),
        "State": _state(job),
        "Next run": job["nextRun"] and _time(job["nextRun"]),
        "Waits for": ", ".join(job["waitingFor"]),
        "Children": ", ".join(job["children"]),
        "Runs": "{successCount} succeeded, {errorCount} failed, {missedCount} missed".format(**job),
        "Run time": times["count"] and f"{spread}, 95th percentile {times['95thPercentile']:.1f}s",
        "Latest": runs and runs[0]["message"],
    }
    for title, text in lines.items():
        if text:
            typer.echo(f"{title + ':':<11}{escape(text)}")
    if runs:
        typer.echo()
        _show(RUN_COLUMNS, runs, output)


def show_graph(scheduler: SchedulerTarget, output: str) -> None:
    """Print the graph. In the table, a job's stage is one more than its parents' highest."""
    client = SchedulerClient(scheduler)
    if output != "table":
        typer.echo(client.get(f"{API}/graph/{output}"), nl=False)
        return
    jobs = {each["name"]: each for each in client.get(f"{API}/jobs/summary")["jobs"]}
    parents = {name: jobs.keys() & job["parents"] for name, job in jobs.items()}  # visible ones
    for name in graphlib.TopologicalSorter(parents).static_order():
        jobs[name]["stage"] = 1 + max((jobs[each]["stage"] for each in parents[name]), default=0)
    _show(GRAPH_COLUMNS, sorted(jobs.values(), key=lambda each: each["stage"]), output)


def _show(columns: Sequence[Column], items: Sequence[Json], output: str) -> None:
    print_list(columns, items, output, STYLES)
