"""Refuse the submissions and weights for which a role has no room."""

from collections import Counter
from collections.abc import Sequence

from schedulers.batch.job import Job
from schedulers.batch.scheduler import BatchScheduler
from schedulers.role_limits import limit_for_role
from schedulers.sdk import stored_size
from schedulers.sdk.http import HttpError

ACTIVE_JOBS_MAX = 200_000
ACTIVE_ELEMENTS_MAX = 2_000_000
USERS_MAX = 1000  # in one role, with unfinished jobs or with a weight
REMEDY = "wait for jobs to end, or cancel some"


def check_request_size(elements: int) -> None:
    """Raises: HttpError if even an empty queue could not hold this many elements."""
    if elements > ACTIVE_ELEMENTS_MAX:
        limit = f"unfinished jobs may have at most {ACTIVE_ELEMENTS_MAX} elements"
        raise HttpError(409, f"{limit}; submit fewer or smaller arrays at a time")


def require_room(scheduler: BatchScheduler, new: Sequence[Job]) -> None:
    """Raises: HttpError or StoreFullError unless all of these jobs can be queued and finished."""
    jobs, roles = scheduler.jobs, scheduler.term.framework.roles
    counts, elements = jobs.active_jobs.copy(), jobs.active_elements.copy()
    added_bytes: Counter[str] = Counter()
    for job in new:
        role, owner = job.record.role, job.record.owner
        counts[role] += 1
        elements[role] += len(job.states)
        added_bytes[role] += stored_size(job.record) + job.reserved_bytes
        accounts = scheduler.dispatcher.accounts.get(role, {})
        if owner not in accounts and len(accounts) >= USERS_MAX:
            limit = f"at most {USERS_MAX} users of a role may have unfinished jobs"
            raise HttpError(409, f"{limit}; {REMEDY}")
    for role in added_bytes:
        for used, total, subject in (
            (counts, ACTIVE_JOBS_MAX, "unfinished jobs"),
            (elements, ACTIVE_ELEMENTS_MAX, "elements in unfinished jobs"),
        ):
            if used[role] > (most := limit_for_role(total, role, used, roles)):
                raise HttpError(409, f"the role {role} may have at most {most} {subject}; {REMEDY}")
    scheduler.store.require_room(added_bytes)


def require_room_for_weight(
    scheduler: BatchScheduler, role: str, owner: str, weight: float
) -> None:
    """Raises: HttpError or StoreFullError unless the user can have a stored weight."""
    weights = scheduler.weights.get(role, {})
    if owner in weights or weight == 1:  # The default weight is not stored.
        scheduler.store.require_room({})
    elif len(weights) >= USERS_MAX:
        raise HttpError(409, f"{USERS_MAX} users have a weight; set one of the weights to 1")
    else:
        scheduler.store.require_room({role: stored_size({owner: 1.0})})
