"""Count each role's jobs, dependencies and reserved room."""

from collections import Counter
from collections.abc import Callable, Iterable

from schedulers.cron.job import Job
from schedulers.sdk import Term, stored_size

# The constant parts of a spec, an instance with its launch, a job's state and three runs.
RUN_BYTES = 3000
ITEM_BYTES = 70  # A spec's variable, file or constraint is at most this much larger than a job's.
JOIN_BYTES = 200  # the lineage of one parent's unmatched success


def reserved_bytes_of(job: Job) -> int:
    """Return the room that a job needs for one run at a time, beyond its definition."""
    items = (job.environment_variables, job.uris, job.fetch, job.constraints)
    added = (job.env, job.secrets, job.files, job.host_paths, job.devices)
    items_bytes = ITEM_BYTES * sum(map(len, (*items, *added)))
    joined = len(job.parents) if len(job.parents) > 1 else 0
    return RUN_BYTES + stored_size(job) + items_bytes + JOIN_BYTES * joined


class Usage:
    """The totals of all jobs, by role."""

    def __init__(self, term: Term, role_of: Callable[[Job], str], jobs: Iterable[Job]) -> None:
        self._term, self._role_of = term, role_of
        self.jobs: Counter[str] = Counter()
        self.dependencies: Counter[str] = Counter()
        self.reserved_bytes: Counter[str] = Counter()
        term.store.count_reserved(self.reserved_bytes)
        for job in jobs:
            self.update(None, job)

    def update(self, old: Job | None, new: Job | None) -> None:
        """Count a changed job. None stands for an absent job."""
        for job, sign in ((old, -1), (new, 1)):
            if job is not None:
                role = self._role_of(job)
                self.jobs[role] += sign
                self.dependencies[role] += sign * len(job.parents)
                self.reserved_bytes[role] += sign * reserved_bytes_of(job)

    def spare_bytes(self, role: str) -> int:
        """Return the free room that a role has not reserved. It may be negative."""
        return self._term.store.free_bytes(role) - self.reserved_bytes[role]
