"""The requests that submit and cancel jobs and set weights. A refused request changes nothing."""

from collections.abc import Iterable, Sequence
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from protocol.messages.operator import Permission
from protocol.model.access import os_user_of
from protocol.parsing.numbers import show
from schedulers.batch.api import views
from schedulers.batch.api.queries import find
from schedulers.batch.arrays import format_indexes, parse_array
from schedulers.batch.definition import Definition, make_container
from schedulers.batch.job import Job, State
from schedulers.batch.scheduler import BatchScheduler
from schedulers.batch.validation import find_faults
from schedulers.sdk.http import Caller, HttpError, Request, read_json

REQUEST_JOBS_MAX = 5000
ACTIVE_JOBS_MAX = 200_000
ACTIVE_ELEMENTS_MAX = 2_000_000
USERS_MAX = 1000  # in one role, with unfinished jobs or with a weight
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


def submit(scheduler: BatchScheduler, request: Request) -> dict[str, Any]:
    """Queue the jobs whose keys are new, and return all of them in the order of the request."""
    body: Submission = read_json(request, Submission)
    caller, roles = request.state.caller, scheduler.term.framework.roles
    keys: set[str] = set()
    for index, each in enumerate(body.jobs):
        for field, problem in find_faults(each, roles):
            raise HttpError(400, problem, field=f"jobs[{index}].{field}")
        if each.key and each.key in keys:
            problem = f"two jobs have the key {show(each.key)}; change one"
            raise HttpError(400, problem, field=f"jobs[{index}].key")
        keys.add(each.key)
    caller.require(
        Permission("run", each.role or roles[0], os_user_of(make_container(each), each.user))
        for each in body.jobs
    )
    owner = caller.principal or body.owner or ANONYMOUS
    known = [scheduler.jobs.with_key(owner, each.key) for each in body.jobs]
    pairs = list(zip(body.jobs, known, strict=True))
    for index, (each, earlier) in enumerate(pairs):
        if earlier and earlier.record.definition != each:
            problem = f"job {earlier.id} has this key and another definition; use a new key"
            raise HttpError(409, problem, field=f"jobs[{index}].key")
    _check_room(scheduler, owner, [each for each, earlier in pairs if earlier is None])
    jobs = [earlier or scheduler.submit(owner, each) for each, earlier in pairs]
    _audit(caller, "run", "submit", (j for j, old in zip(jobs, known, strict=True) if not old))
    return {
        "jobs": [
            {
                "id": str(job.id),
                "created": earlier is None,
                "warning": views.why_impossible(scheduler, job) if job.unfinished else "",
            }
            for job, earlier in zip(jobs, known, strict=True)
        ]
    }


def cancel(scheduler: BatchScheduler, request: Request) -> dict[str, Any]:
    """Cancel jobs and elements, and return the IDs of those that had not ended."""
    body: Cancellation = read_json(request, Cancellation)
    caller: Caller = request.state.caller
    if not body.ids and not body.owner:
        raise HttpError(400, "name the jobs to cancel in ids, or their owner")
    found = [find(scheduler, request, str(each)) for each in body.ids]
    if body.owner:
        owned = (each for each in scheduler.jobs.values() if each.record.owner == body.owner)
        found += [(j, None) for j in owned if j.unfinished and caller.may("view", j.record.role)]
    roles = sorted({job.record.role for job, _ in found})
    caller.require(Permission("kill", each) for each in roles)
    unfinished = [
        (job, position)
        for job, position in dict.fromkeys(found)
        if not (job.state if position is None else State(job.states[position])).is_ended
    ]
    for job, position in unfinished:
        scheduler.cancel(job, position)
    _audit(caller, "kill", "cancel", (job for job, _ in unfinished))
    return {"cancelled": [str(j.id) if p is None else j.element_id(p) for j, p in unfinished]}


def set_weight(scheduler: BatchScheduler, request: Request) -> None:
    """Set a user's weight in a role."""
    body: Weight = read_json(request, Weight)
    roles = scheduler.term.framework.roles
    role = body.role or roles[0]
    if role not in roles:
        problem = f"the scheduler lacks the role {show(role)}; use {' or '.join(roles)}"
        raise HttpError(400, problem, field="role")
    if not body.owner:
        raise HttpError(400, "it is empty; give the user's name", field="owner")
    request.state.caller.require([Permission("weight", role)])
    weights = scheduler.weights.get(role, {})
    if body.owner not in weights and len(weights) >= USERS_MAX:
        raise HttpError(409, f"{USERS_MAX} users have a weight; set one of the weights to 1")
    scheduler.set_weight(role, body.owner, body.weight)
    request.state.caller.audit("weight", role, f"weight {body.owner} {body.weight:g}")


def _check_room(scheduler: BatchScheduler, owner: str, new: Sequence[Definition]) -> None:
    elements = sum(len(parse_array(str(each.array))) if each.array else 1 for each in new)
    roles = {each.role or scheduler.term.framework.roles[0] for each in new}
    accounts = [scheduler.dispatcher.accounts.get(role, {}) for role in roles]
    if new and scheduler.store.is_full:
        limit = "the scheduler's storage is full"
    elif scheduler.jobs.active_count + len(new) > ACTIVE_JOBS_MAX:
        limit = f"the queue holds at most {ACTIVE_JOBS_MAX} unfinished jobs"
    elif scheduler.jobs.active_elements + elements > ACTIVE_ELEMENTS_MAX:
        limit = f"unfinished jobs may have at most {ACTIVE_ELEMENTS_MAX} elements"
    elif any(owner not in each and len(each) >= USERS_MAX for each in accounts):
        limit = f"at most {USERS_MAX} users of a role may have unfinished jobs"
    else:
        return
    raise HttpError(409, f"{limit}; wait for jobs to end, or cancel some")


def _audit(caller: Caller, action: str, verb: str, jobs: Iterable[Job]) -> None:
    ids: dict[str, set[int]] = {}
    for job in jobs:
        ids.setdefault(job.record.role, set()).add(job.id)
    for role, listed in ids.items():
        caller.audit(action, role, f"{verb} {format_indexes(sorted(listed))}")
