"""The stored runs of all jobs: the active ones and a bounded history."""

from collections import defaultdict

from schedulers.cron.records import Run
from schedulers.sdk import Store

PER_JOB_MAX = 100
PER_JOB_MIN = 2
TOTAL_MAX = 40_000  # ended runs; with the jobs, they must fit in the scheduler's space


class RunTable:
    """Runs by key and by job. Each run is a row of its own, so a change stores only that run."""

    def __init__(self, store: Store) -> None:
        self._runs = store.table("cron.runs", Run)
        self._active: defaultdict[str, dict[str, None]] = defaultdict(dict)
        self._ended: defaultdict[str, dict[str, None]] = defaultdict(dict)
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
        """Store a new or changed run."""
        self._runs[run.key] = run
        self._index(run)

    def trim(self, job: str, jobs: int) -> None:
        """Delete the job's oldest ended runs beyond its share, given the number of jobs."""
        ended, limit = self._ended[job], max(PER_JOB_MIN, min(PER_JOB_MAX, TOTAL_MAX // jobs))
        while len(ended) > limit:
            key = next(iter(ended))
            del ended[key], self._runs[key]

    def delete_job(self, job: str) -> None:
        """Delete all runs of a job."""
        for key in (*self._active.pop(job, ()), *self._ended.pop(job, ())):
            del self._runs[key]

    def _index(self, run: Run) -> None:
        if run.is_active:
            self._active[run.job][run.key] = None
        else:
            self._active[run.job].pop(run.key, None)
            self._ended[run.job][run.key] = None
