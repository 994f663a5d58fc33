"""The handlers of requests that change jobs or runs. Each validates before it changes anything."""

import asyncio
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Annotated, Any

import msgspec
from msgspec.structs import replace

from schedulers.cron import dependencies, validation
from schedulers.cron.api import limits
from schedulers.cron.api.permissions import Access
from schedulers.cron.api.queries import find_job
from schedulers.cron.job import PARENTS_MAX, Definition, Job
from schedulers.cron.runner import ACTIVE_MAX
from schedulers.cron.scheduler import Change, CronScheduler
from schedulers.differences import planned_change
from schedulers.field_error import PROBLEMS_MAX, FieldError, details_of
from schedulers.sdk.http import HttpError, Request, Response, json_response, read_json

BATCH_MAX = 1000  # jobs in one request; they are stored without a pause for the lease's renewal
CHILDREN_NAMED_MAX = 10
CHOICES = "delete, reparent or detach"


class RunRequest(Definition, frozen=True):
    """The body of a request for a manual run."""

    arguments: tuple[str, ...] | None = None


class Progress(Definition, frozen=True):
    """The body of a task's progress report."""

    num_additional_elements_processed: Annotated[int, msgspec.Meta(ge=0, le=1 << 53)]


def put_scheduled_job(scheduler: CronScheduler, request: Request) -> None:
    """Create or replace a job with a schedule."""
    job = _parse(scheduler, read_json(request), "", now := scheduler.now())
    if not job.schedule:
        raise HttpError(400, "post a job with parents to /dependency", field="schedule")
    _store(scheduler, request, [job], {job.name: ""}, now)


def put_dependent_job(scheduler: CronScheduler, request: Request) -> None:
    """Create or replace a job with parents."""
    job = _parse(scheduler, read_json(request), "", now := scheduler.now())
    if not job.parents:
        raise HttpError(400, "post a job with a schedule to /iso8601", field="parents")
    _store(scheduler, request, [job], {job.name: ""}, now)


async def apply_jobs(scheduler: CronScheduler, request: Request) -> dict[str, Change]:
    """Create or replace a job, a list of jobs or `{"jobs": [...]}`, all or none."""
    return _store(scheduler, request, *await _read_jobs(scheduler, request))


async def plan_jobs(scheduler: CronScheduler, request: Request) -> dict[str, Any]:
    """Check a request for `apply_jobs`, and return its effect on each job."""
    jobs, paths, _ = await _read_jobs(scheduler, request)
    jobs, stored = _admit(scheduler, request, jobs), scheduler.jobs
    with _locating_parents(paths):
        dependencies.check_graph({job.name: job for job in jobs}, stored)
    return {
        "changes": [
            planned_change(job.name, scheduler.role_of(job), stored.get(job.name), job)
            for job in jobs
        ]
    }


def pause_job(scheduler: CronScheduler, request: Request) -> None:
    """Disable a job until it is resumed, even if its definition is posted again."""
    _set_paused(scheduler, request, is_paused=True)


def resume_job(scheduler: CronScheduler, request: Request) -> None:
    """Enable a job that is paused or disabled."""
    _set_paused(scheduler, request, is_paused=False)


def _set_paused(scheduler: CronScheduler, request: Request, *, is_paused: bool) -> None:
    job = find_job(scheduler, request, "run")
    scheduler.store.require_room({})  # A pause must work in a full store.
    scheduler.set_paused(job.name, is_paused=is_paused)
    Access(scheduler, request).audit("run", "pause" if is_paused else "resume", [job])


async def _read_jobs(
    scheduler: CronScheduler, request: Request
) -> tuple[list[Job], dict[str, str], float]:
    """Return the valid jobs of a request, their paths in it, and the time of their validation."""
    try:
        body: Any = read_json(request)
    except HttpError as error:
        if not error.field.startswith("["):
            raise
        raise HttpError(error.status, error.message, field=f"jobs{error.field}") from None
    if isinstance(body, dict) and list(body) == ["jobs"]:
        body = body["jobs"]
    is_list = isinstance(body, list)
    if is_list and len(body) > BATCH_MAX:
        raise HttpError(400, f"a request holds at most {BATCH_MAX} jobs; split it", field="jobs")
    jobs, paths, parents, now = [], {}, 0, scheduler.now()
    for index, value in enumerate(body if is_list else [body]):
        path = f"jobs[{index}]." if is_list else ""
        try:
            job = _parse(scheduler, value, path, now)
        except HttpError as error:
            if is_list and error.field:
                await _add_later_problems(error, body, index + 1, now)
            raise
        if job.name in paths:
            raise HttpError(400, f"the job {job.name} is defined twice", field=f"{path}name")
        jobs.append(job)
        paths[job.name] = path
        limits.check_request_size(parents := parents + len(job.parents))
        await asyncio.sleep(0)  # One job can take milliseconds, and the lease must be renewed.
    return jobs, paths, now


def run_job(scheduler: CronScheduler, request: Request) -> None:
    """Run a job now. The query's `arguments` are split as a shell splits words."""
    try:
        arguments = tuple(shlex.split(request.query_params.get("arguments", "")))
    except ValueError as error:
        raise HttpError(400, str(error).lower(), field="arguments") from None
    _start(scheduler, request, arguments or None)


def create_run(scheduler: CronScheduler, request: Request) -> Response:
    """Run a job now, and return the run's number."""
    body = read_json(request, RunRequest) if request.state.body else RunRequest()
    number = _start(scheduler, request, body.arguments)
    return json_response({"number": number}, 201)


def mark_succeeded(scheduler: CronScheduler, request: Request) -> None:
    """Record a success without running the job."""
    job = find_job(scheduler, request, "run")
    scheduler.store.require_room({})  # The job and its children have reserved room for a run.
    scheduler.mark_succeeded(job.name)
    Access(scheduler, request).audit("run", "record a success of", [job])


def report_progress(scheduler: CronScheduler, request: Request) -> None:
    """Add to the number of elements that a running task has processed."""
    job, task = find_job(scheduler, request, "run"), request.path_params["task"]
    progress: Progress = read_json(request, Progress)
    added = progress.num_additional_elements_processed
    for run in scheduler.runs.active(job.name):
        instance = scheduler.instances.get(run.instance)
        if instance is not None and instance.launch and task in instance.launch.task_ids:
            scheduler.store.require_room({})
            scheduler.runs.put(replace(run, elements=min(run.elements + added, 1 << 53)))
            return
    raise HttpError(404, f"the job {job.name} has no running task {task}")


def kill_runs(scheduler: CronScheduler, request: Request) -> None:
    """Stop a job's active runs."""
    job = find_job(scheduler, request, "kill")
    scheduler.runner.cancel(job.name, "killed on request")
    Access(scheduler, request).audit("kill", "kill the runs of", [job])


def remove_job(scheduler: CronScheduler, request: Request) -> None:
    """Remove a job. If it has children, the query's `children` must say what happens to them."""
    job, choice = find_job(scheduler, request, "kill"), request.query_params.get("children", "")
    if choice not in ("", "delete", "reparent", "detach"):
        raise HttpError(400, f"expected {CHOICES}", field="children")
    access, names = Access(scheduler, request), scheduler.pipelines.children_of(job.name)
    if names and not choice:
        named = ", ".join(each.name for each in access.jobs(names)[:CHILDREN_NAMED_MAX])
        subject = f"other jobs depend on {job.name} ({named or 'in other roles'})"
        raise HttpError(409, f"{subject}; set children to {CHOICES}")
    if choice in ("", "delete"):
        _remove_with_descendants(scheduler, access, [job.name])
        return
    children = [scheduler.jobs[name] for name in names]
    if choice == "reparent":
        access.require("run", children)
        changed = _reparent(scheduler, children, job)
    else:  # This needs no permission for the children, so that no role can prevent a removal.
        changed = [dependencies.detached(each, job) for each in children]
    access.audit("kill", "remove and detach" if choice == "detach" else "remove", [job])
    if choice == "reparent":
        access.audit("run", "reparent", children)
    scheduler.apply(changed, scheduler.now())
    scheduler.remove(job.name)


def remove_all_jobs(scheduler: CronScheduler, request: Request) -> None:
    """Remove every job that the caller can see."""
    access = Access(scheduler, request)
    _remove_with_descendants(scheduler, access, [job.name for job in access.jobs()])


def _reparent(scheduler: CronScheduler, children: list[Job], parent: Job) -> list[Job]:
    """Return the children with their parent's trigger, if there is room. Raises: HttpError."""
    limits.check_request_size(len(children) * len(parent.parents))
    changed = [dependencies.without_parent(each, parent) for each in children]
    for each in changed:
        if len(each.parents) > PARENTS_MAX:
            problem = f"{each.name} would have more than {PARENTS_MAX} parents"
            raise HttpError(409, f"{problem}; change that job first, or detach it")
    limits.require_room(scheduler, changed)
    return changed


def _remove_with_descendants(scheduler: CronScheduler, access: Access, names: list[str]) -> None:
    jobs = [scheduler.jobs[name] for name in scheduler.pipelines.with_descendants(names)]
    access.require("kill", jobs)
    access.audit("kill", "remove", jobs)
    for job in jobs:
        scheduler.remove(job.name)


def _parse(scheduler: CronScheduler, value: Any, path: str, now: float) -> Job:
    try:
        job = validation.read_job(value, now)
    except FieldError as error:
        details = details_of(validation.problems_of(value, now), path)
        field, extra = (path + error.field).removesuffix("."), {"details": details}
        raise HttpError(400, error.problem, field=field, extra=extra if details else {}) from None
    # A job may keep a role that the scheduler no longer has.
    old = scheduler.jobs.get(job.name)
    if old is None or job.role != scheduler.role_of(old):
        scheduler.term.roles.require(job.role)
        if job.role and job.role not in (roles := scheduler.term.framework.roles):
            problem = f"the scheduler has only the roles {', '.join(roles)}"
            raise HttpError(400, problem, field=f"{path}role")
    return job


async def _add_later_problems(error: HttpError, values: list[Any], start: int, now: float) -> None:
    """Add the problems of the jobs from the index `start` on to an error's details."""
    details = list(
        error.extra.get("details") or details_of([FieldError(error.field, error.message)])
    )
    for index in range(start, len(values)):
        if len(details) >= PROBLEMS_MAX:
            break
        details += details_of(validation.problems_of(values[index], now), f"jobs[{index}].")
        await asyncio.sleep(0)
    error.extra = {"details": details[:PROBLEMS_MAX]}


def _store(
    scheduler: CronScheduler, request: Request, jobs: list[Job], paths: dict[str, str], now: float
) -> dict[str, Change]:
    """Store valid jobs. `paths` has each job's prefix for the fields in errors."""
    jobs, access = _admit(scheduler, request, jobs), Access(scheduler, request)
    with _locating_parents(paths):
        changes = scheduler.apply(jobs, now)
    for change, verb in (("created", "create"), ("updated", "update")):
        access.audit("run", verb, [job for job in jobs if changes[job.name] == change])
    return changes


def _admit(scheduler: CronScheduler, request: Request, jobs: list[Job]) -> list[Job]:
    """Return the jobs as they are stored, if the caller may store them and there is room."""
    jobs = [scheduler.with_pause(scheduler.with_role(job)) for job in jobs]
    Access(scheduler, request).require_for_definitions(jobs)
    limits.require_room(scheduler, jobs)
    return jobs


@contextmanager
def _locating_parents(paths: dict[str, str]) -> Iterator[None]:
    try:
        yield
    except dependencies.ParentsError as error:
        raise HttpError(400, error.problem, field=paths[error.job] + error.field) from None


def _start(scheduler: CronScheduler, request: Request, arguments: tuple[str, ...] | None) -> int:
    job = find_job(scheduler, request, "run")
    if arguments is not None:
        _parse(
            scheduler, msgspec.to_builtins(replace(job, arguments=arguments)), "", scheduler.now()
        )
    if len(scheduler.runs.active(job.name)) >= ACTIVE_MAX:
        raise HttpError(409, f"the job has {ACTIVE_MAX} active runs; wait for them or kill them")
    limits.require_room_for_run(scheduler, job, arguments)
    Access(scheduler, request).audit("run", "start", [job])
    return scheduler.run_now(job.name, arguments)
