"""The JSON and text forms of jobs, runs, statistics and the dependency graph."""

import math
import statistics
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from schedulers.cron.job import Job
from schedulers.cron.records import JobState, Run
from schedulers.cron.schedules import format_time
from schedulers.sdk.task_fields import TaskFields

PERCENTILES = {"median": 50, **{f"{each}thPercentile": each for each in (75, 95, 98, 99)}}
STATISTICS = ("mean", *PERCENTILES)
_SHOWN_IF_SET = ("gpus", "env", *TaskFields.__struct_fields__)
_DEFAULTS = {
    field.encode_name: field.default
    for field in msgspec.structs.fields(Job)
    if field.default is not None and field.name not in _SHOWN_IF_SET
}

Json = dict[str, Any]


def job_view(job: Job, state: JobState) -> Json:
    """Return the definition with its defaults and Chronos' counters. It can be posted again."""
    view: Json = _DEFAULTS | msgspec.to_builtins(job)
    del view["parents" if job.schedule else "schedule"]  # Clients test which key is present.
    return view | {
        "successCount": state.successes,
        "errorCount": state.errors,
        "errorsSinceLastSuccess": state.errors_since_success,
        "lastSuccess": format_time(state.last_success),
        "lastError": format_time(state.last_error),
    }


def summary_view(job: Job, state: JobState, active: Sequence[Run]) -> Json:
    """Return one entry of the job summary."""
    status = "failure" if state.errors_since_success else "success" if state.successes else "fresh"
    done_parents = set(state.done_parents)
    is_running = any(run.state == "running" for run in active)
    return {
        "name": job.name,
        "status": status,
        "state": "running" if is_running else "queued" if active else "idle",
        "schedule": job.schedule,
        "scheduleTimeZone": job.schedule_time_zone,
        "parents": job.parents,
        "disabled": job.disabled,
        "paused": job.disabled and state.is_paused,
        "exhausted": bool(job.schedule) and state.next_due is None,
        "nextRun": "" if job.disabled else format_time(state.next_due),
        "waitingFor": [each for each in job.parents if each not in done_parents],
        "successCount": state.successes,
        "errorCount": state.errors,
        "missedCount": state.missed,
    }


def run_view(run: Run, message: str = "") -> Json:
    """Return a run. `message` replaces the run's own."""
    return {
        "job": run.job,
        "number": run.number,
        "trigger": run.trigger,
        "state": run.state,
        "due": format_time(run.due_at),
        "lastDue": format_time(run.last_due_at or run.due_at),
        "started": format_time(run.started_at),
        "ended": format_time(run.ended_at),
        "durationSeconds": run.duration_s,
        "retries": run.failures,
        "interruptions": run.interruptions,
        "taskId": run.task_id,
        "hostname": run.hostname,
        "message": message or run.message,
    }


def run_times(runs: Iterable[Run]) -> dict[str, float]:
    """Return `count` and the statistics, in seconds, of the successful runs' durations."""
    durations = (run.duration_s for run in runs if run.state == "succeeded")
    times = sorted(each for each in durations if each is not None)
    if not times:
        return dict.fromkeys(("count", *STATISTICS), 0)
    ranked = {
        name: times[math.ceil(len(times) * each / 100) - 1] for name, each in PERCENTILES.items()
    }
    middle = {"mean": statistics.fmean(times), "median": statistics.median(times)}
    return {"count": len(times)} | ranked | middle


def stat_view(runs: Sequence[Run]) -> Json:
    """Return a job's statistics, in milliseconds, and its latest tasks, as Chronos does."""
    times = run_times(runs)
    states = {"succeeded": "success", "running": "running"}
    return {
        "histogram": {name: times[name] * 1000 for name in STATISTICS} | {"count": times["count"]},
        "taskStatHistory": [
            {
                "taskId": run.task_id,
                "jobName": run.job,
                "slaveId": run.agent_id,
                "startTime": format_time(run.started_at) or "N/A",
                "endTime": format_time(run.ended_at) or "N/A",
                "duration": "N/A" if run.duration_s is None else f"{run.duration_s:.3f} s",
                "status": states.get(run.state, "failure"),
                "numElementsProcessed": run.elements,
            }
            for run in runs
            if run.task_id
        ],
    }


def graph_csv(summaries: Sequence[Json]) -> str:
    """Return the graph in Chronos' CSV format. Job names need no quoting."""
    lines = [f"node,{each['name']},{each['status']},{each['state']}" for each in summaries]
    lines += [f"link,{parent},{each['name']}" for each in summaries for parent in each["parents"]]
    return "\n".join(lines) + "\n"


def graph_dot(jobs: Iterable[Job]) -> str:
    """Return the graph in Graphviz's DOT language."""
    lines = []
    for job in jobs:
        lines += [f'  "{job.name}";', *(f'  "{each}" -> "{job.name}";' for each in job.parents)]
    return "\n".join(["digraph jobs {", *lines, "}\n"])
