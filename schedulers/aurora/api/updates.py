"""The handlers that start, control and list updates and restarts."""

from protocol.messages.operator import Permission
from schedulers.aurora.api import access
from schedulers.aurora.api.jobs import require_no_schedule
from schedulers.aurora.api.views import Json, view_update
from schedulers.aurora.definition import UpdateConfig
from schedulers.aurora.executor.plan import Section
from schedulers.aurora.scheduler import AuroraScheduler
from schedulers.sdk.http import HttpError, Request, read_json

ACTIONS = ("pause", "resume", "pulse", "abort", "rollback")


class Restart(Section, frozen=True):
    """The body of a request to restart instances. Without numbers, it selects all of them."""

    instances: access.Numbers | None = None
    update_config: UpdateConfig = UpdateConfig()


async def start_update(scheduler: AuroraScheduler, request: Request) -> Json | None:
    """Start an update, which also creates a job. The response is empty if nothing has to change."""
    job, selected = await access.admit_job(scheduler, request, is_cron=False)
    active = scheduler.jobs.active(job.key)
    if active:
        request.state.caller.require([Permission("kill", scheduler.jobs.role_of(job.key))], job.key)
    require_no_schedule(scheduler, job.key)
    access.require_no_update(scheduler, job.key)
    if unknown := [n for n in selected or () if n >= job.instances and n not in active]:
        raise HttpError(422, f"instance {unknown[0]} is neither running nor in the new definition")
    update = scheduler.updates.start(job, selected and sorted(set(selected)))
    access.audit(scheduler, request, "run", job.key, f"update to the version {job.version()}")
    return view_update(update, scheduler.now()) if update else None


def restart_instances(scheduler: AuroraScheduler, request: Request) -> Json:
    """Restart instances in batches."""
    key = access.find_job(scheduler, request, "kill")
    body: Restart = read_json(request, Restart)
    active = scheduler.jobs.active(key)
    require_no_schedule(scheduler, key)
    access.require_no_update(scheduler, key)
    numbers = sorted(set(body.instances or active))
    if not numbers or not set(numbers) <= active.keys():
        missing = f" {min(set(numbers) - active.keys())}" if numbers else ""
        raise HttpError(409, f"{key} has no active instance{missing}")
    update = scheduler.updates.restart(key, numbers, body.update_config)
    access.audit(scheduler, request, "kill", key, f"restart the instances {numbers}")
    return view_update(update, scheduler.now())


def list_updates(scheduler: AuroraScheduler, request: Request) -> list[Json]:
    """List a job's latest updates, oldest first."""
    history = scheduler.updates.history(access.find_job(scheduler, request))
    return [view_update(each, scheduler.now()) for each in history]


def control_update(scheduler: AuroraScheduler, request: Request) -> Json:
    """Pause, resume, pulse, abort or roll back the active update."""
    action, updates = request.path_params["action"], scheduler.updates
    if action not in ACTIONS:
        raise HttpError(404, f"{action!r} is not an action; use one of {', '.join(ACTIONS)}")
    key = access.find_job(scheduler, request, "run", "kill")
    if (update := updates.active.get(key)) is None:
        remedy = "; start an update to the earlier definition" if action == "rollback" else ""
        raise HttpError(409, f"{key} has no active update{remedy}")
    if action == "rollback" and update.is_restart:
        raise HttpError(409, "a restart cannot be rolled back; abort it")
    if action == "pulse":
        updates.pulse(update)
        return view_update(update, scheduler.now())
    if action == "abort":
        updates.abort(update)
    elif action == "rollback" and update.state == "ROLLING_FORWARD":
        updates.roll_back(update, "a user requested it")
    else:
        updates.set_paused(update, is_paused=action == "pause")
    access.audit(scheduler, request, "run", key, f"{action} the update {update.id}")
    return view_update(update, scheduler.now())
