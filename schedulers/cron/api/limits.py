"""Refuse the definitions and manual runs for which a role has no room."""

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from schedulers.cron.job import Job
from schedulers.cron.scheduler import CronScheduler
from schedulers.cron.usage import reserved_bytes_of
from schedulers.role_limits import limit_for_role
from schedulers.sdk import stored_size
from schedulers.sdk.http import HttpError

JOBS_MAX = 20_000
DEPENDENCIES_MAX = 100_000  # Each change searches them for cycles without a pause.


def check_request_size(dependencies: int) -> None:
    """Raises: HttpError if even an empty scheduler could not hold this many dependencies."""
    if dependencies > DEPENDENCIES_MAX:
        limit = f"all jobs together may have at most {DEPENDENCIES_MAX} parents"
        raise HttpError(409, f"{limit}; join large groups of parents in one job")


def require_room(scheduler: CronScheduler, jobs: Sequence[Job]) -> None:
    """Raises: HttpError or StoreFullError unless these definitions can be stored and run.

    A change that adds nothing, such as disabling a job, is always possible.
    """
    counts: Counter[str] = Counter()
    dependencies: Counter[str] = Counter()
    sizes: Counter[str] = Counter()
    for new in jobs:
        for job, sign in ((scheduler.jobs.get(new.name), -1), (new, 1)):
            if job is not None:
                role, enabled = scheduler.role_of(job), replace(job, disabled=False)
                counts[role] += sign
                dependencies[role] += sign * len(job.parents)
                sizes[role] += sign * (stored_size(enabled) + reserved_bytes_of(enabled))
    usage, roles = scheduler.usage, scheduler.term.framework.roles
    for before, added, total, subject in (
        (usage.jobs, counts, JOBS_MAX, "jobs"),
        (usage.dependencies, dependencies, DEPENDENCIES_MAX, "parents in all of its jobs"),
    ):
        after = before + added
        for role in +added:
            if after[role] > (most := limit_for_role(total, role, after, roles)):
                limit = f"the role {role} may have at most {most} {subject}"
                raise HttpError(409, f"{limit}; remove some")
    scheduler.store.require_room(+sizes)


def require_room_for_run(
    scheduler: CronScheduler, job: Job, arguments: tuple[str, ...] | None
) -> None:
    """Raises: StoreFullError unless a manual run fits. A job's only run has reserved room."""
    if not arguments and not scheduler.runs.active(job.name):
        scheduler.store.require_room({})
        return
    role = scheduler.role_of(job)
    added = reserved_bytes_of(job) + 2 * stored_size(arguments)  # in the run and in its spec
    scheduler.store.require_room({role: added})
