"""Choose the ended jobs and attempts that leave the history, separately for each role."""

from collections import Counter, OrderedDict, defaultdict
from collections.abc import Iterator

from schedulers.batch.job import Job
from schedulers.role_limits import limit_for_role
from schedulers.sdk import Term

HISTORY_S = 7 * 86_400.0
HISTORY_S_MIN = 60.0  # A client that waits for a job must find its result, even in a full store.
ENDED_JOBS_MAX = 20_000
ENDED_ELEMENTS_MAX = 1_000_000
ENDED_RUNS_MAX = 20_000  # An older element keeps its result, but not its attempts.
ENDED_RUNS_MIN = 100  # of a role that is short of room, so that recent failures keep their causes


class History:
    """The ended jobs and the runs of the ended elements, oldest first, with their stored sizes."""

    def __init__(self, term: Term, reserved_bytes: Counter[str]) -> None:
        """`reserved_bytes` is the room that each role's unfinished jobs will still need."""
        self._term, self._reserved_bytes = term, reserved_bytes
        self._jobs: defaultdict[str, OrderedDict[Job, int]] = defaultdict(OrderedDict)
        self._runs: defaultdict[str, OrderedDict[str, int]] = defaultdict(OrderedDict)
        self._elements: Counter[str] = Counter()
        self._bytes: Counter[str] = Counter()

    def add_job(self, job: Job, size_bytes: int) -> None:
        """Record that a job has ended."""
        role = job.record.role
        self._jobs[role][job] = size_bytes
        self._elements[role] += len(job.states)
        self._bytes[role] += size_bytes

    def remove_job(self, job: Job) -> None:
        """Record that an ended job has been deleted."""
        role = job.record.role
        self._bytes[role] -= self._jobs[role].pop(job)
        self._elements[role] -= len(job.states)

    def add_run(self, role: str, element_id: str, size_bytes: int) -> None:
        """Record that an element with a run has ended."""
        self._runs[role][element_id] = size_bytes
        self._bytes[role] += size_bytes

    def remove_run(self, role: str, element_id: str) -> None:
        """Record that the run of an ended element has been deleted."""
        self._bytes[role] -= self._runs[role].pop(element_id)

    def excess(self) -> Iterator[Job | str]:
        """Yield the jobs and the element IDs of the runs to delete. Delete each before the next."""
        for role in sorted({*self._jobs, *self._runs}):
            jobs, runs, roles = self._jobs[role], self._runs[role], self._term.framework.roles
            job_counts = {name: len(each) for name, each in self._jobs.items()}
            run_counts = {name: len(each) for name, each in self._runs.items()}
            jobs_max = limit_for_role(ENDED_JOBS_MAX, role, job_counts, roles)
            runs_max = limit_for_role(ENDED_RUNS_MAX, role, run_counts, roles)
            elements_max = limit_for_role(ENDED_ELEMENTS_MAX, role, self._elements, roles)
            while job := next(iter(jobs), None):
                kept_s = HISTORY_S_MIN if self._is_too_large(role) else HISTORY_S
                is_excess = len(jobs) > jobs_max or self._elements[role] > elements_max
                if not is_excess and job.record.ended_at > self._term.now() - kept_s:
                    break
                yield job
            while len(runs) > runs_max or (len(runs) > ENDED_RUNS_MIN and self._is_too_large(role)):
                yield next(iter(runs))

    def _is_too_large(self, role: str) -> bool:
        """History leaves at least its own size free, so that it does not keep new jobs out."""
        store = self._term.store
        margin_bytes = store.limit_bytes(role) // 10  # History must not raise the storage alert.
        spare_bytes = store.free_bytes(role) - self._reserved_bytes[role] - margin_bytes
        return self._bytes[role] > spare_bytes
