"""The requests that submit and cancel jobs and set weights. A refused request changes nothing."""

import asyncio
from collections.abc import Iterable, Sequence
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from protocol.messages.operator import Permission
from protocol.model.access import os_user_of, validate_role
from protocol.parsing.numbers import show
from schedulers.batch.api import limits, problems, views
from schedulers.batch.api.queries import find, visible_roles
from schedulers.batch.arrays import format_indexes
from schedulers.batch.definition import Definition, name_of, template_of
from schedulers.batch.job import Job, State
from schedulers.batch.records import JobRecord
from schedulers.batch.scheduler import BatchScheduler
from schedulers.batch.validation import find_faults
from schedulers.differences import planned_change
from schedulers.sdk.http import Caller, HttpError, Request, convert, read_json

REQUEST_JOBS_MAX = 5000
ANONYMOUS = "anonymous"

Owner = Annotated[str, Meta(max_length=128, pattern=r"\A[^\x00-\x1f\x7f]*\Z")]


class Submission(msgspec.Struct, forbid_unknown_fields=True):
    """Jobs that are queued together. `owner` counts only if the API does not authenticate."""

    jobs: Annotated[list[Definition], Meta(min_length=1, max_length=REQUEST_JOBS_MAX)]
    owner: Owner = ""


class Cancellation(msgspec.Struct, forbid_unknown_fields=True):
    """The jobs and elements to cancel. `owner` adds all visible jobs of that user."""

    ids: Annotated[list[str | int], Meta(max_length=REQUEST_JOBS_MAX)] = []
    owner: Owner = ""


class Weight(msgspec.Struct, forbid_unknown_fields=True):
    """A user's weight in a role."""

    owner: Owner
    weight: Annotated[float, Meta(ge=0.001, le=1000)]
    role: str = ""


async def plan(scheduler: BatchScheduler, request: Request) -> dict[str, Any]:
    """Check a submission, and return which of its jobs would be queued."""
    return await submit(scheduler, request, is_dry=True)


async def submit(
    scheduler: BatchScheduler, request: Request, *, is_dry: bool = False
) -> dict[str, Any]:
    """Queue the jobs whose keys are new, and return all of them in the order of the request."""
    decoded: Any = read_json(request)
    caller: Caller = request.state.caller
    try:
        for prefix, fields in problems.jobs_in(decoded):
            problems.read_durations(fields, prefix)
        body: Submission = convert(decoded, Submission)
        drafts = await _prepare(scheduler, caller.principal or body.owner or ANONYMOUS, body.jobs)
    except HttpError as error:
        if error.status == 400 and error.field:
            await problems.add_all_problems(error, decoded)
        raise
    # Nothing is awaited from here until the last job is queued, so all jobs share one commit.
    jobs = [
        scheduler.jobs.with_key(each.record.owner, each.record.definition.key) or each
        for each in drafts
    ]
    caller.require(
        Permission("run", job.record.role, _os_user(each))
        for job, each in zip(jobs, body.jobs, strict=True)
    )
    for index, (job, each) in enumerate(zip(jobs, body.jobs, strict=True)):
        if job.record.definition != each:
            problem = f"job {job.id} has this key and another definition; use a new key"
            raise HttpError(409, problem, field=f"jobs[{index}].key")
    new = [job for job, draft in zip(jobs, drafts, strict=True) if job is draft]
    limits.require_room(scheduler, new)
    if is_dry:
        return {"changes": list(map(_planned, jobs, drafts))}
    for job in new:
        scheduler.submit(job)
    _audit(caller, "run", "submit", new)
    listed = []
    for job, draft in zip(jobs, drafts, strict=True):
        warning = views.why_impossible(scheduler, job) if job.unfinished else ""
        listed.append({"id": str(job.id), "created": job is draft, "warning": warning})
        if warning:
            await asyncio.sleep(0)  # An explanation examines every agent.
    return {"jobs": listed}


async def cancel(scheduler: BatchScheduler, request: Request) -> dict[str, Any]:
    """Cancel jobs and elements, and return the IDs of those that had not ended."""
    body: Cancellation = read_json(request, Cancellation)
    caller: Caller = request.state.caller
    if not body.ids and not body.owner:
        raise HttpError(400, "name the jobs to cancel in ids, or their owner")
    found = [find(scheduler, request, str(each)) for each in body.ids]
    if body.owner:
        roles = visible_roles(scheduler, caller)
        owned = (each for each in scheduler.jobs.values() if each.record.owner == body.owner)
        found += [(job, None) for job in owned if job.unfinished and job.record.role in roles]
    caller.require(Permission("kill", each) for each in sorted({j.record.role for j, _ in found}))
    unfinished = [
        (job, position)
        for job, position in dict.fromkeys(found)
        if (job.unfinished if position is None else not State(job.states[position]).is_ended)
    ]
    _audit(caller, "kill", "cancel", (job for job, _ in unfinished))
    for start in range(0, len(unfinished), REQUEST_JOBS_MAX):
        if start:  # Only a cancellation by owner takes several commits.
            await scheduler.store.flush()
        scheduler.store.require_room({})  # The results have reserved room.
        for job, position in unfinished[start : start + REQUEST_JOBS_MAX]:
            scheduler.cancel(job, position)
    return {"cancelled": [str(j.id) if p is None else j.element_id(p) for j, p in unfinished]}


def set_weight(scheduler: BatchScheduler, request: Request) -> None:
    """Set a user's weight in a role."""
    body: Weight = read_json(request, Weight)
    roles = scheduler.term.framework.roles
    role = body.role or scheduler.term.roles.default
    is_reset = body.weight == 1 and role in scheduler.weights
    is_possible = scheduler.term.roles.is_open and not validate_role(role)
    if role not in roles and not is_reset and not is_possible:
        problem = f"the scheduler lacks the role {show(role)}; use {' or '.join(roles)}"
        raise HttpError(400, problem, field="role")
    if not body.owner:
        raise HttpError(400, "it is empty; give the user's name", field="owner")
    request.state.caller.require([Permission("weight", role)])
    limits.require_room_for_weight(scheduler, role, body.owner, body.weight)
    scheduler.set_weight(role, body.owner, body.weight)
    request.state.caller.audit("weight", role, f"weight {body.owner} {body.weight:g}")


async def _prepare(
    scheduler: BatchScheduler, owner: str, definitions: Sequence[Definition]
) -> list[Job]:
    """Validate the definitions, and return them as jobs without IDs. Raises: HttpError."""
    roles, now = scheduler.term.framework.roles, round(scheduler.now(), 1)
    jobs, keys, elements = [], set(), 0
    for index, each in enumerate(definitions):
        role = each.role or scheduler.term.roles.default
        scheduler.term.roles.require(role)
        for field, problem in find_faults(each, roles):
            raise HttpError(400, problem, field=f"jobs[{index}].{field}")
        if each.key and each.key in keys:
            problem = f"two jobs have the key {show(each.key)}; change one"
            raise HttpError(400, problem, field=f"jobs[{index}].key")
        keys.add(each.key)
        jobs.append(job := Job(0, JobRecord(owner, role, each, now)))
        elements += len(job.states)
        limits.check_request_size(elements)
        scheduler.dispatcher.is_possible(job.need)  # The queue then finds the answer cached.
        await asyncio.sleep(0)  # One job can take milliseconds, and the lease must be renewed.
    return jobs


def _os_user(job: Definition) -> str:
    return job.user and os_user_of(template_of(job).describe().container, job.user)


def _planned(job: Job, draft: Job) -> dict[str, Any]:
    definition = job.record.definition
    old = None if job is draft else definition
    return planned_change(name_of(definition), job.record.role, old, definition)


def _audit(caller: Caller, action: str, verb: str, jobs: Iterable[Job]) -> None:
    ids: dict[str, set[int]] = {}
    for job in jobs:
        ids.setdefault(job.record.role, set()).add(job.id)
    for role, listed in ids.items():
        caller.audit(action, role, f"{verb} {format_indexes(sorted(listed))}")
