"""Scheduled jobs as rows of the workload list."""

from collections.abc import Iterator
from functools import partial

from schedulers.cron.job import Job
from schedulers.cron.scheduler import CronScheduler
from schedulers.cron.views import summary_view
from schedulers.sdk.http.workloads import Entry
from schedulers.sdk.workloads import Workload


def list_entries(scheduler: CronScheduler) -> Iterator[Entry]:
    """Yield the jobs, ordered by name."""
    for name in sorted(scheduler.jobs):
        job = scheduler.jobs[name]
        yield Entry("cron", name, scheduler.role_of(job), partial(_describe, scheduler, job))


def _describe(scheduler: CronScheduler, job: Job, is_named: bool) -> Workload:
    runs, active = scheduler.runs.of_job(job.name), scheduler.runs.active(job.name)
    summary = summary_view(job, scheduler.states[job.name], active)
    launched = [each for each in runs if each.task_id]
    current = [each for each in launched if each.is_active] or launched[:1]
    failed = (each for each in launched if each.state in ("failed", "retrying"))
    state = summary["state"]
    if active:
        waiting = (each for each in active if each.state != "running")
        reason = next(map(scheduler.runner.explain, waiting), "")
    elif job.disabled:
        state, reason = "paused" if summary["paused"] else "disabled", ""
    elif summary["waitingFor"]:
        reason = f"waiting for {', '.join(summary['waitingFor'])}"
    else:
        reason = summary["nextRun"] and f"the next run is at {summary['nextRun']}"
    if state == "idle" and summary["status"] == "failure":
        state = "failed"
    return Workload(
        kind="cron",
        name=job.name,
        role=scheduler.role_of(job),
        state=state,
        running=sum(each.state == "running" for each in active),
        wanted=len(active),
        restarts=sum(each.failures + each.interruptions for each in current),
        reason=reason,
        task_ids=tuple(each.task_id for each in current if is_named),
        failed_task_id=next((each.task_id for each in failed), ""),
        task_name=job.name,  # A run keeps only the task of its latest attempt.
    )
