"""The handlers that create, show, kill and schedule jobs."""

from protocol.messages.operator import Permission
from schedulers.aurora.api import access
from schedulers.aurora.api.views import Json, summarize_job, view_job
from schedulers.aurora.executor.plan import Section
from schedulers.aurora.scheduler import AuroraScheduler
from schedulers.sdk.http import HttpError, Request, read_json


class Selection(Section, frozen=True):
    """The body of a request to kill instances. Without numbers, it selects all of them."""

    instances: access.Numbers | None = None


def list_jobs(scheduler: AuroraScheduler, request: Request) -> list[Json]:
    """List the visible jobs that have an instance or a schedule."""
    return [
        summarize_job(scheduler, key)
        for key in access.visible_keys(scheduler, request)
        if scheduler.instances.in_group(key) or scheduler.jobs.records[key].schedule
    ]


def get_job(scheduler: AuroraScheduler, request: Request) -> Json:
    """Show a job with its instances."""
    return view_job(scheduler, access.find_job(scheduler, request))


async def create_job(scheduler: AuroraScheduler, request: Request) -> Json:
    """Start a service or a batch job. A job that has ended can be created again."""
    job, _ = await access.admit_job(scheduler, request, is_cron=False)
    require_no_schedule(scheduler, job.key)
    access.require_no_update(scheduler, job.key)
    if scheduler.jobs.active(job.key):
        raise HttpError(
            409, f"{job.key} already exists; change it with `quorate aurora update start`"
        )
    scheduler.jobs.define(job)
    scheduler.jobs.start_all(job.key)
    access.audit(scheduler, request, "run", job.key, f"create {job.instances} instances")
    return summarize_job(scheduler, job.key)


def kill_instances(scheduler: AuroraScheduler, request: Request) -> Json:
    """Stop and forget the selected instances. A cron job keeps its schedule."""
    key = access.find_job(scheduler, request, "kill")
    body: Selection = read_json(request, Selection)
    selected, members = body.instances, scheduler.jobs.members(key)
    access.require_no_update(scheduler, key)
    numbers = sorted(members.keys() & set(members if selected is None else selected))
    if selected and not numbers:
        raise HttpError(404, f"{key} has none of these instances; see `quorate aurora job status`")
    scheduler.jobs.kill(key, numbers)
    access.audit(scheduler, request, "kill", key, f"kill the instances {numbers}")
    return {"instances": numbers}


async def schedule_job(scheduler: AuroraScheduler, request: Request) -> Json:
    """Store a cron job, or replace its definition for later runs."""
    job, _ = await access.admit_job(scheduler, request, is_cron=True)
    record = scheduler.jobs.records.get(job.key)
    if record is not None and record.schedule is not None:  # Its next run may kill the current one.
        request.state.caller.require([Permission("kill", scheduler.jobs.role_of(job.key))], job.key)
    elif scheduler.jobs.active(job.key):
        raise HttpError(409, f"{job.key} is running without a schedule; kill it first")
    access.require_no_update(scheduler, job.key)
    scheduler.cron.schedule(job)
    access.audit(scheduler, request, "run", job.key, f"schedule at {job.cron_schedule}")
    return summarize_job(scheduler, job.key)


def deschedule_job(scheduler: AuroraScheduler, request: Request) -> Json:
    """Remove the schedule of a cron job."""
    key = _find_cron_job(scheduler, request, "kill")
    scheduler.cron.deschedule(key)
    access.audit(scheduler, request, "kill", key, "remove the schedule")
    return summarize_job(scheduler, key)


def start_run(scheduler: AuroraScheduler, request: Request) -> Json:
    """Start a run of a cron job now."""
    key = _find_cron_job(scheduler, request, "run", "kill")
    if not scheduler.cron.start_run(key):
        raise HttpError(409, f"{key} is still running, and its collision policy cancels a new run")
    access.audit(scheduler, request, "run", key, "start a run")
    return summarize_job(scheduler, key)


def require_no_schedule(scheduler: AuroraScheduler, key: str) -> None:
    """Raises: HttpError if the key belongs to a cron job."""
    if (record := scheduler.jobs.records.get(key)) and record.schedule:
        raise HttpError(409, f"{key} is a cron job; use the `quorate aurora cron` commands")


def _find_cron_job(scheduler: AuroraScheduler, request: Request, *actions: str) -> str:
    key = access.find_job(scheduler, request, *actions)
    if scheduler.jobs.records[key].schedule is None:
        raise HttpError(409, f"{key} has no schedule; add one with `quorate aurora cron schedule`")
    return key
