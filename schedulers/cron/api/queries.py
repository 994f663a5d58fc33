"""The handlers of requests that change nothing."""

import asyncio
from collections import Counter

from schedulers.cron import views
from schedulers.cron.api.permissions import Access
from schedulers.cron.job import Job
from schedulers.cron.scheduler import CronScheduler
from schedulers.cron.views import Json
from schedulers.sdk import Replica
from schedulers.sdk.http import HttpError, PlainTextResponse, Request, Response
from schedulers.sdk.http.redaction import redact
from schedulers.sdk.replica import ADDRESS_LABEL

LISTED_MAX = 50  # definitions between two pauses


def find_job(scheduler: CronScheduler, request: Request, action: str = "view") -> Job:
    """Return the job that the path names, if the caller may perform the action on it.

    Raises: HttpError.
    """
    name = request.path_params["name"]
    if name not in scheduler.jobs:
        raise HttpError(404, f"there is no job {name}")
    Access(scheduler, request).require(action, [scheduler.jobs[name]])
    return scheduler.jobs[name]


async def list_jobs(scheduler: CronScheduler, request: Request) -> list[Json]:
    """List all definitions."""
    return await _definitions(scheduler, request, Access(scheduler, request).jobs())


def summarize_jobs(scheduler: CronScheduler, request: Request) -> Json:
    """List the state of all jobs."""
    return {"jobs": [_summary(scheduler, job) for job in Access(scheduler, request).jobs()]}


async def search_jobs(scheduler: CronScheduler, request: Request) -> list[Json]:
    """List the jobs whose name or command contains a text, ignoring case."""
    name, command, either = (
        request.query_params.get(each, "").lower() for each in ("name", "command", "any")
    )
    found = [
        job
        for job in Access(scheduler, request).jobs()
        if name in job.name.lower()
        and command in job.command.lower()
        and (either in job.name.lower() or either in job.command.lower())
    ]
    page = found[_number(request, "offset", 0) :][: _number(request, "limit", len(found))]
    return await _definitions(scheduler, request, page)


def get_job(scheduler: CronScheduler, request: Request) -> Json:
    """Return one definition."""
    job = find_job(scheduler, request)
    return _definition(scheduler, request, job)


def get_job_statistics(scheduler: CronScheduler, request: Request) -> Json:
    """Return a job's run times and tasks."""
    return views.stat_view(scheduler.runs.of_job(find_job(scheduler, request).name))


def get_status(scheduler: CronScheduler, request: Request) -> Json:
    """Return a job's summary with its children and its run times in seconds."""
    job = find_job(scheduler, request)
    return _summary(scheduler, job) | {
        "command": job.command,
        "children": [
            each.name
            for each in Access(scheduler, request).jobs(scheduler.pipelines.children_of(job.name))
        ],
        "runTimes": views.run_times(scheduler.runs.of_job(job.name)),
    }


def list_runs(scheduler: CronScheduler, request: Request) -> list[Json]:
    """List a job's runs, newest first."""
    runs = scheduler.runs.of_job(find_job(scheduler, request).name)
    limit = _number(request, "limit", len(runs))
    return [views.run_view(run, scheduler.runner.explain(run)) for run in runs[:limit]]


def rank_jobs(scheduler: CronScheduler, request: Request) -> list[Json]:
    """List all jobs by one statistic of their run times in seconds, slowest first."""
    statistic = request.path_params["statistic"]
    if statistic not in views.STATISTICS:
        raise HttpError(404, f"there is no such statistic; use {', '.join(views.STATISTICS)}")
    times = {
        job.name: views.run_times(scheduler.runs.of_job(job.name))[statistic]
        for job in Access(scheduler, request).jobs()
    }
    ranked = sorted(times, key=lambda name: (-times[name], name))
    return [{"jobNameLabel": name, "time": times[name]} for name in ranked]


def graph_csv(scheduler: CronScheduler, request: Request) -> Response:
    """Return the dependency graph as CSV."""
    return PlainTextResponse(views.graph_csv(summarize_jobs(scheduler, request)["jobs"]))


def graph_dot(scheduler: CronScheduler, request: Request) -> Response:
    """Return the dependency graph in the DOT language."""
    return PlainTextResponse(views.graph_dot(Access(scheduler, request).jobs()))


def get_leader(scheduler: CronScheduler, request: Request) -> Json:
    """Return the leader's address."""
    labels = scheduler.term.framework.labels
    return {"leader": next((each.value for each in labels if each.name == ADDRESS_LABEL), "")}


def is_leader(replica: Replica[CronScheduler], request: Request) -> bool:
    """Return whether this replica leads."""
    return replica.scheduler is not None


def get_metrics(scheduler: CronScheduler, request: Request) -> Json:
    """Return totals over all current jobs, in the JSON layout of Chronos' metrics."""
    states = scheduler.states.values()
    active = Counter(run.state for name in scheduler.jobs for run in scheduler.runs.active(name))
    gauges = {"jobs": len(scheduler.jobs)} | {
        f"runs.{state}": active[state] for state in ("queued", "pending", "running", "retrying")
    }
    counters = {
        "runs.succeeded": sum(each.successes for each in states),
        "runs.failed": sum(each.errors for each in states),
        "runs.missed": sum(each.missed for each in states),
        "notifications.dropped": scheduler.outbox.dropped,
    }
    return {
        "gauges": {name: {"value": value} for name, value in gauges.items()},
        "counters": {name: {"count": value} for name, value in counters.items()},
    }


async def _definitions(scheduler: CronScheduler, request: Request, jobs: list[Job]) -> list[Json]:
    """Return the jobs that still exist at their turn. The pauses let the lease be renewed."""
    listed = []
    for index, job in enumerate(jobs, 1):
        if job.name in scheduler.jobs:
            listed.append(_definition(scheduler, request, job))
        if index % LISTED_MAX == 0:
            await asyncio.sleep(0)
    return listed


def _definition(scheduler: CronScheduler, request: Request, job: Job) -> Json:
    view = views.job_view(job, scheduler.states[job.name])
    return view if request.state.caller.sees_values(scheduler.role_of(job)) else redact(view)


def _summary(scheduler: CronScheduler, job: Job) -> Json:
    view = views.summary_view(job, scheduler.states[job.name], scheduler.runs.active(job.name))
    return view | {"role": scheduler.role_of(job)}


def _number(request: Request, name: str, default: int) -> int:
    text = request.query_params.get(name, str(default))
    if not text.isdecimal() or len(text) > 9:
        raise HttpError(400, "expected a number of at most nine digits", field=name)
    return int(text)
