"""Aurora jobs as rows of the workload list."""

from collections.abc import Iterator
from functools import partial

from schedulers.aurora.api.views import view_job
from schedulers.aurora.scheduler import AuroraScheduler
from schedulers.sdk.http.workloads import Entry
from schedulers.sdk.workloads import Workload, last_failed_task, task_ids_of


def list_entries(scheduler: AuroraScheduler) -> Iterator[Entry]:
    """Yield the jobs that have an instance or a schedule. A key's last part is its alias."""
    for key in sorted(scheduler.jobs.records):
        if scheduler.instances.in_group(key) or scheduler.jobs.records[key].schedule:
            role, describe = scheduler.jobs.role_of(key), partial(_describe, scheduler, key)
            alias = key.rpartition("/")[2]
            yield Entry("aurora", key, role, describe, alias, scheduler.history.has_ended(key))


def _describe(scheduler: AuroraScheduler, key: str, is_named: bool) -> Workload:
    job, group = view_job(scheduler, key), scheduler.instances.in_group(key)
    if job["update"]:
        state = "updating"
    elif job["active"]:
        is_whole = job["running"] >= job["active"]
        state = "running" if is_whole else "degraded" if job["running"] else "pending"
    elif any(each["state"] == "FAILED" for each in job["instances"]):
        state = "failed"
    else:
        state = "idle" if job["cron_schedule"] else "finished"
    return Workload(
        kind="aurora",
        name=key,
        role=scheduler.jobs.role_of(key),
        state=state,
        running=job["running"],
        wanted=job["active"],
        restarts=sum(each.failures for each in group),
        reason=next((each["message"] for each in job["instances"] if each["message"]), ""),
        task_ids=task_ids_of(group) if is_named else (),
        failed_task_id=last_failed_task(group, may_finish=job["kind"] != "service"),
    )
