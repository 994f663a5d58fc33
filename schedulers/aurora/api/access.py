"""Find or read the job of a request, and check the caller's permissions in its role."""

from typing import Annotated, Any

from msgspec import Meta

from protocol.messages.operator import Permission, QuotaView
from protocol.model.access import os_user_of
from protocol.model.quantities import amounts_of
from protocol.resources import format_amount
from schedulers.aurora.definition import CoordinatorSlaPolicy, Job
from schedulers.aurora.executor.plan import Section
from schedulers.aurora.keys import INSTANCES_MAX
from schedulers.aurora.preemption import is_within
from schedulers.aurora.scheduler import AuroraScheduler
from schedulers.aurora.sla import origin_of
from schedulers.aurora.validation import read_job
from schedulers.field_error import FieldError
from schedulers.sdk import InstanceSpec, stored_size
from schedulers.sdk.http import Caller, HttpError, Request, read_json
from schedulers.sdk.room import INSTANCE_BYTES

Numbers = Annotated[
    list[Annotated[int, Meta(ge=0, lt=INSTANCES_MAX)]], Meta(min_length=1, max_length=INSTANCES_MAX)
]


class Submission(Section, frozen=True):
    """The body of a request that carries a job. Only an update can select instances."""

    job: dict[str, Any]
    instances: Numbers | None = None


def visible_keys(scheduler: AuroraScheduler, request: Request) -> list[str]:
    """Return the keys of the jobs that the caller may view, in order."""
    caller: Caller = request.state.caller
    roles = {key: scheduler.jobs.role_of(key) for key in sorted(scheduler.jobs.records)}
    caller.prepare(Permission("view", role) for role in roles.values())
    return [key for key, role in roles.items() if caller.may("view", role)]


def find_job(scheduler: AuroraScheduler, request: Request, *actions: str) -> str:
    """Return the key in the path. Raises: HttpError unless the caller may perform the actions."""
    key = "{cluster}/{role}/{environment}/{name}".format_map(request.path_params)
    role = scheduler.jobs.role_of(key)
    if not request.state.caller.may("view", role) or key not in scheduler.jobs.records:
        raise HttpError(404, f"there is no job {key}; `quorate aurora job list` shows all jobs")
    request.state.caller.require([Permission(action, role) for action in actions], key)
    if actions:  # The room for a job's instances and updates was checked with its definition.
        scheduler.store.require_room({})
    return key


def require_no_update(scheduler: AuroraScheduler, key: str) -> None:
    """Raises: HttpError if the job has an active update."""
    if key in scheduler.updates.active:
        raise HttpError(
            409,
            f"{key} has an active update; wait for it, or run `quorate aurora update abort {key}`",
        )


def audit(scheduler: AuroraScheduler, request: Request, action: str, key: str, text: str) -> None:
    """Note a change of a job for the audit trail."""
    request.state.caller.audit(action, scheduler.jobs.role_of(key), f"{key}: {text}")


async def admit_job(
    scheduler: AuroraScheduler, request: Request, *, is_cron: bool
) -> tuple[Job, list[int] | None]:
    """Return the valid job of a request, and the selected instances.

    Raises: HttpError, StoreFullError.
    """
    submission: Submission = read_json(request, Submission)
    try:
        job = read_job(submission.job, scheduler.now())
        _authorize(scheduler, request, job)
        _check_kind(job, is_cron=is_cron)
        _check_coordinator(scheduler, job)
        quotas = await scheduler.agents.list_quotas()
        # Another team may have created a job with this key meanwhile.
        spec = _authorize(scheduler, request, job)
        _check_quotas(scheduler, job, spec, quotas)
    except FieldError as error:
        raise HttpError(
            422, error.problem, field=error.field, extra={"field": error.field}
        ) from None
    scheduler.history.forget_if_moved(job.key)
    scheduler.history.require_room(spec.role, _added_bytes(scheduler, job, spec))
    return job, submission.instances


def _authorize(scheduler: AuroraScheduler, request: Request, job: Job) -> InstanceSpec:
    """Return the job's spec. A job that has not ended keeps its role. Raises: HttpError."""
    jobs, has_ended = scheduler.jobs, scheduler.history.has_ended(job.key)
    role = jobs.role_if_new(job.key) if has_ended else jobs.role_of(job.key)
    spec = jobs.spec_of(job, role)
    task = spec.tasks[0]
    permission = Permission("run", role, os_user_of(task.container, task.user))
    request.state.caller.require([permission], job.key)
    scheduler.term.roles.require(role)
    if spec.role not in scheduler.term.framework.roles:
        raise HttpError(
            409,
            f"{job.key} belongs to the role {role}, which the scheduler lacks; start the "
            f"scheduler with --role {role}, or kill the job and create it again",
        )
    return spec


def _added_bytes(scheduler: AuroraScheduler, job: Job, spec: InstanceSpec) -> int:
    """Return the bytes that a definition adds once all of its instances have been launched."""
    jobs, members = scheduler.jobs, scheduler.instances.in_group
    is_known = job.version() in jobs.configs
    if is_known and job.instances <= len(members(job.key)):
        return 0
    # Schedules and updates declare their instances later, and need the room then.
    promised = {
        key: record.instances
        for key, record in jobs.records.items()
        if (record.schedule or key in scheduler.updates.active)
        and jobs.task_role_of(key) == spec.role
    }
    counts = promised | {job.key: job.instances}
    missing = sum(max(0, count - len(members(key))) for key, count in counts.items())
    return missing * INSTANCE_BYTES + (0 if is_known else stored_size(job) + stored_size(spec))


def _check_kind(job: Job, *, is_cron: bool) -> None:
    if is_cron and not job.cron_schedule:
        raise FieldError("cron_schedule", "a cron job needs a schedule, such as '0 2 * * *'")
    if job.cron_schedule and not is_cron:
        raise FieldError("cron_schedule", "this is a cron job; use `quorate aurora cron schedule`")


def _check_coordinator(scheduler: AuroraScheduler, job: Job) -> None:
    policy = job.sla_policy
    if isinstance(policy, CoordinatorSlaPolicy) and not scheduler.sla.may_call(policy):
        raise FieldError(
            "sla_policy.coordinator_url",
            "the scheduler may not call this server; start it with "
            f"--sla-coordinator {origin_of(policy.coordinator_url)}",
        )


def _check_quotas(
    scheduler: AuroraScheduler, job: Job, spec: InstanceSpec, quotas: list[QuotaView]
) -> None:
    """Refuse a preferred job that, with the role's other preferred jobs, exceeds a quota limit."""
    if job.effective_tier != "preferred":
        return
    for quota in (each for each in quotas if is_within(spec.role, each.role)):
        others = [
            other.resources.quantities
            for each in scheduler.instances.values()
            if each.goal == "run" and each.group != job.key
            if not (other := scheduler.instances.spec_of(each.spec_id)).tasks[0].is_preemptible
            and is_within(other.role, quota.role)
        ]
        for name, limit in amounts_of(quota.limit).items():
            needed = job.instances * spec.resources.quantities.get(name, 0)
            left = max(0, limit - sum(each.get(name, 0) for each in others))
            if needed > left:
                raise FieldError(
                    "task.resources",
                    f"the job needs {name}:{format_amount(name, needed)}, but the quota of "
                    f"{quota.role} has only {format_amount(name, left)} left; shrink the job, use "
                    "the tier 'preemptible', or raise the quota",
                )
