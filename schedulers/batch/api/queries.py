"""The requests that read jobs and users."""

import re
from typing import Any

from protocol.parsing.numbers import show
from schedulers.batch.api import views
from schedulers.batch.definition import name_of
from schedulers.batch.job import Job, State
from schedulers.batch.scheduler import BatchScheduler
from schedulers.sdk.http import Caller, HttpError, Request

PAGE_MAX = 1000
STATES = {each.name.lower(): each for each in State}
_ID = re.compile(r"([0-9]{1,18})(?:\.([0-9]{1,9}))?")


def find(scheduler: BatchScheduler, request: Request, text: str) -> tuple[Job, int | None]:
    """Return the job that `12` names, or with `12.3` also an element's position.

    Raises: HttpError.
    """
    if not (found := _ID.fullmatch(text)):
        raise HttpError(400, f"{show(text)} is not a job ID; write 12, or 12.3 for an element")
    job = scheduler.jobs.get(int(found[1]))
    if job is None or not request.state.caller.may("view", job.record.role):
        raise HttpError(
            404, f"there is no job {found[1]}, or it has left the history; see `quorate batch list`"
        )
    if found[2] is None:
        return job, None
    if not job.is_array:
        raise HttpError(404, f"job {job.id} is not an array; leave out .{found[2]}")
    if (position := job.position_of(int(found[2]))) is None:
        indexes = show(str(job.record.definition.array))
        raise HttpError(404, f"job {job.id} has no element {found[2]}; its indexes are {indexes}")
    return job, position


def visible_roles(scheduler: BatchScheduler, caller: Caller) -> list[str]:
    """Return the roles that the caller may view, including former ones that still have records."""
    roles = (*scheduler.term.framework.roles, *scheduler.store.roles)
    return [each for each in dict.fromkeys(roles) if caller.may("view", each)]


def list_jobs(scheduler: BatchScheduler, request: Request) -> dict[str, Any]:
    """Return one page of the visible jobs that match the query, ordered by ID."""
    query, roles = request.query_params, set(visible_roles(scheduler, request.state.caller))
    after, limit = _number(request, "after", 0), min(_number(request, "limit", PAGE_MAX), PAGE_MAX)
    if unknown := [each for each in query.getlist("state") if each not in STATES]:
        raise HttpError(400, f"{show(unknown[0])} is not one of {', '.join(STATES)}", field="state")
    states = {STATES[each] for each in query.getlist("state")}
    owner, name = query.get("owner"), query.get("name")
    listed: list[dict[str, Any]] = []
    for job in scheduler.jobs.values():
        if job.id <= after or job.record.role not in roles or owner not in (None, job.record.owner):
            continue
        if (states and job.state not in states) or (
            name and name_of(job.record.definition) != name
        ):
            continue
        if len(listed) == limit:
            return {"jobs": listed, "more": True}
        listed.append(views.summarize(job))
    return {"jobs": listed, "more": False}


def get_job(scheduler: BatchScheduler, request: Request) -> dict[str, Any]:
    """Return a job or one element in detail."""
    job, position = find(scheduler, request, request.path_params["id"])
    caller: Caller = request.state.caller
    return views.describe(scheduler, job, position, caller.sees_values(job.record.role))


def list_users(scheduler: BatchScheduler, request: Request) -> list[dict[str, Any]]:
    """Return the users that have unfinished jobs or a weight, in the visible roles."""
    roles = visible_roles(scheduler, request.state.caller)
    return [each for role in roles for each in views.describe_users(scheduler, role)]


def _number(request: Request, name: str, default: int) -> int:
    text = request.query_params.get(name, str(default))
    if not re.fullmatch("[0-9]{1,18}", text):
        raise HttpError(400, f"{show(text)} is not a whole number", field=name)
    return int(text)
