"""Jobs, instances and updates as JSON. No view contains a command line."""

from typing import Any

from schedulers.aurora.keys import number_of
from schedulers.aurora.records import Update
from schedulers.aurora.scheduler import AuroraScheduler
from schedulers.aurora.states import describe_end, state_of
from schedulers.sdk import Instance

Json = dict[str, Any]


def summarize_job(scheduler: AuroraScheduler, key: str) -> Json:
    """Return a job without its instances."""
    record, members = scheduler.jobs.records[key], scheduler.instances.in_group(key)
    job, schedule = scheduler.jobs.configs[record.version], record.schedule
    update = scheduler.updates.active.get(key)
    return {
        "key": key,
        "kind": "cron" if schedule else "service" if job.service else "batch",
        "tier": job.effective_tier,
        "priority": job.priority,
        "role": scheduler.jobs.task_role_of(key),
        "contact": job.contact,
        "version": record.version,
        "active": sum(each.goal == "run" for each in members),
        "running": sum(each.is_available for each in members),
        "cron_schedule": schedule.expression if schedule else "",
        "next_run_at": schedule.next_at if schedule else None,
        "update": update.status(scheduler.now()) if update else "",
    }


def view_job(scheduler: AuroraScheduler, key: str) -> Json:
    """Return a job with its instances."""
    reasons: dict[str, str] = {}
    members = scheduler.jobs.members(key).values()
    listed = [_view_instance(scheduler, each, reasons) for each in members]
    return summarize_job(scheduler, key) | {"instances": listed}


def view_update(update: Update, now: float) -> Json:
    """Return an update with its latest events, which are numbered from the update's start."""
    return {
        "id": update.id,
        "key": update.key,
        "kind": "restart" if update.is_restart else "update",
        "status": update.status(now),
        "is_active": update.is_active,
        "started_at": update.started_at,
        "instances": len(update.numbers),
        "finished": update.begun - len(update.steps),
        "working": sorted(update.steps),
        "failed": update.failed,
        "events": [
            {"number": number, "at": each.at, "text": each.text}
            for number, each in enumerate(update.events, update.dropped_events)
        ],
    }


def _view_instance(scheduler: AuroraScheduler, instance: Instance, reasons: dict[str, str]) -> Json:
    """`reasons` caches the reason for waiting, which is the same for a whole spec."""
    state = state_of(instance, scheduler.now())
    launch = instance.launch or (instance.last if instance.goal == "stop" else None)
    message = ""
    if winner := scheduler.preemptor.preempted.get(instance.name):
        is_same_role = scheduler.jobs.role_of(winner) == scheduler.jobs.role_of(instance.group)
        state, message = "PREEMPTING", f"preempted by {winner if is_same_role else 'another role'}"
    elif instance.name in scheduler.preemptor.holds:
        message = "waiting for preempted instances to stop"
    elif state == "PENDING":
        if instance.spec_id not in reasons:
            reasons[instance.spec_id] = scheduler.instances.why_pending(instance.name)
        message = reasons[instance.spec_id]
    elif state == "THROTTLED":
        message = scheduler.instances.why_pending(instance.name)
    elif scheduler.drains.is_draining(instance) and scheduler.moves_on_drain(instance):
        if instance.is_stopping:
            state = "DRAINING"
        else:
            message = "its agent is draining, but the job's SLA does not allow a move yet"
    elif state == "FAILED" and instance.last:
        message = describe_end(instance.last)
    return {
        "instance": number_of(instance.name),
        "state": state,
        "version": instance.version,
        "task_id": launch.task_ids[0] if launch else "",
        "host": launch.hostname if launch else "",
        "ports": launch.ports if launch else {},
        "message": message,
    }
