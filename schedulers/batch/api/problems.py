"""Read the durations of a submitted job, and list all problems of a refused submission."""

import asyncio
from typing import Any

from schedulers.batch.definition import Definition
from schedulers.batch.validation import find_faults
from schedulers.field_error import PROBLEMS_MAX, FieldError, details_of, find_all_problems
from schedulers.sdk.http import HttpError, convert
from schedulers.sdk.short_names import read_duration

DURATIONS = ("retryDelaySeconds", "maxRuntimeSeconds")
SUBSTITUTES = {"command": "true"}
DEPENDENTS = {"cpus": ("limits",), "mem": ("limits",), "array": ("maxParallel",)}


def jobs_in(body: Any) -> list[tuple[str, dict[str, Any]]]:
    """Return the path prefix and the fields of each job in a decoded submission."""
    jobs = body.get("jobs") if isinstance(body, dict) else None
    listed = enumerate(jobs if isinstance(jobs, list) else ())
    return [(f"jobs[{index}].", job) for index, job in listed if isinstance(job, dict)]


def read_durations(job: dict[str, Any], prefix: str = "") -> None:
    """Replace durations such as `5m` by seconds. Raises: HttpError."""
    for name in DURATIONS:
        if isinstance(job.get(name), str):
            try:
                job[name] = read_duration(job[name], prefix + name)
            except FieldError as error:
                raise HttpError(400, error.problem, field=error.field) from None


async def add_all_problems(error: HttpError, body: Any) -> None:
    """List the problems of all jobs in the error's details, with its own problem first."""
    details = details_of([FieldError(error.field, error.message)])
    for prefix, job in jobs_in(body):
        if len(details) >= PROBLEMS_MAX:
            break
        found = details_of(find_all_problems(job, _validate, SUBSTITUTES, DEPENDENTS), prefix)
        details += [each for each in found if each["path"] != details[0]["path"]]
        await asyncio.sleep(0)  # One job can take milliseconds, and the lease must be renewed.
    error.extra = {"details": details[:PROBLEMS_MAX]}


def _validate(fields: dict[str, Any]) -> None:
    try:
        read_durations(fields)
        job: Definition = convert(fields, Definition)
    except HttpError as error:
        raise FieldError(error.field, error.message) from None
    for field, problem in find_faults(job, (job.role,)):  # The scheduler may take up the role.
        raise FieldError(field, problem)
