"""The stored runs of all jobs: the active ones and a bounded history."""

from collections import Counter, defaultdict
from collections.abc import Callable

from msgspec.structs import replace

from schedulers.cron.records import Run
from schedulers.cron.usage import Usage
from schedulers.sdk import Term, stored_size

PER_JOB_MAX = 100
PER_JOB_MIN = 2
TOTAL_MAX = 40_000  # ended runs, in equal parts for the roles; a takeover decodes all of them


class RunTable:
    """Runs by key and by job. Each run is a row of its own, so a change stores only that run."""

    def __init__(self, term: Term, usage: Usage, role_of: Callable[[str], str]) -> None:
        """`role_of` returns the role of the job with the given name."""
        self._term, self._usage, self._role_of = term, usage, role_of
        self._runs = term.store.table("cron.runs", Run, role_of=lambda _, run: role_of(run.job))
        self._active: defaultdict[str, dict[str, None]] = defaultdict(dict)
        self._ended: defaultdict[str, dict[str, int]] = defaultdict(dict)  # with their sizes
        self._ended_bytes: Counter[str] = Counter()  # by role
        for run in sorted(self._runs.values(), key=lambda each: each.number):
            self._index(run)

    def get(self, key: str) -> Run | None:
        """Return the run with this key."""
        return self._runs.get(key)

    def active(self, job: str) -> list[Run]:
        """Return the job's runs that have not ended, oldest first."""
        return [self._runs[key] for key in self._active.get(job, ())]

    def of_job(self, job: str) -> list[Run]:
        """Return the job's active and ended runs, newest first."""
        runs = self.active(job) + [self._runs[key] for key in self._ended.get(job, ())]
        return sorted(runs, key=lambda each: -each.number)

    def put(self, run: Run) -> None:
        """Store a new or changed run. An ended run no longer needs its lineage."""
        self._runs[run.key] = run = run if run.is_active else replace(run, lineage=())
        self._index(run)

    def is_too_large(self, role: str) -> bool:
        """Return whether a role's history takes more room than it leaves for new jobs."""
        return self._ended_bytes[role] > self._bytes_max(role)

    def trim(self, job: str) -> None:
        """Delete the job's oldest ended runs beyond its part of its role's history."""
        if len(ended := self._ended[job]) <= PER_JOB_MIN:
            return
        role = self._role_of(job)
        jobs, roles = self._usage.jobs[role], len(self._term.framework.roles)
        count_max = min(PER_JOB_MAX, TOTAL_MAX // roles // jobs)
        bytes_max = self._bytes_max(role) // jobs
        size_bytes = sum(ended.values())
        while len(ended) > PER_JOB_MIN and (len(ended) > count_max or size_bytes > bytes_max):
            key = next(iter(ended))
            size_bytes -= ended[key]
            self._ended_bytes[role] -= ended.pop(key)
            del self._runs[key]

    def move_job(self, job: str, old_role: str) -> None:
        """Count the runs of a job against its new role."""
        size_bytes = sum(self._ended[job].values())
        self._ended_bytes.update({old_role: -size_bytes, self._role_of(job): size_bytes})
        for run in self.of_job(job):
            self._runs[run.key] = run

    def delete_job(self, job: str) -> None:
        """Delete all runs of a job that still exists."""
        ended = self._ended.pop(job, {})
        self._ended_bytes[self._role_of(job)] -= sum(ended.values())
        for key in (*self._active.pop(job, ()), *ended):
            del self._runs[key]

    def _bytes_max(self, role: str) -> int:
        margin_bytes = self._term.store.limit_bytes(role) // 10  # The storage alert starts there.
        return (self._ended_bytes[role] + self._usage.spare_bytes(role) - margin_bytes) // 2

    def _index(self, run: Run) -> None:
        if run.is_active:
            self._active[run.job][run.key] = None
        else:
            self._active[run.job].pop(run.key, None)
            self._ended[run.job][run.key] = size_bytes = stored_size(run)
            self._ended_bytes[self._role_of(run.job)] += size_bytes
