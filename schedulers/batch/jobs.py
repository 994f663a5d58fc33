"""The stored jobs, with the results and the attempts of their elements."""

from collections import Counter
from collections.abc import Iterator, Mapping
from itertools import islice

from msgspec.structs import replace

from schedulers.batch.history import History
from schedulers.batch.job import Job, State
from schedulers.batch.records import JobRecord, Run
from schedulers.sdk import Term, stored_size

CHUNK = 1024  # results per stored row, so that one result does not rewrite a whole array
PRUNED_MAX = 1000  # deletions without a pause for the lease's renewal
NO_RUN = Run()
# Running and retrying elements are stored as queued. Their instances and runs tell them apart.
_AS_STORED = bytes.maketrans(bytes([State.RUNNING, State.RETRYING]), bytes(2))


class Jobs(Mapping[int, Job]):
    """All jobs by their IDs, in the order of submission."""

    def __init__(self, term: Term) -> None:
        self._term = term
        self._jobs: dict[int, Job] = {}
        table = term.store.table
        self._records = table("jobs", JobRecord, is_checked=False, role_of=lambda _, job: job.role)
        self._results = table("results", bytes, is_checked=False, role_of=self._role_of_row)
        self._counters = table("counters", int)
        self.runs = table("runs", Run, is_checked=False, role_of=self._role_of_row)  # by element ID
        self._by_key: dict[tuple[str, str], Job] = {}
        self._run_ids: dict[int, set[str]] = {}  # by job
        # These describe the jobs that have not ended, by role.
        self.active_jobs: Counter[str] = Counter()
        self.active_elements: Counter[str] = Counter()
        self.reserved_bytes: Counter[str] = Counter()
        term.store.count_reserved(self.reserved_bytes)
        self._history = History(term, self.reserved_bytes)
        self._load()

    def __getitem__(self, job_id: int) -> Job:
        return self._jobs[job_id]

    def __iter__(self) -> Iterator[int]:
        return iter(self._jobs)

    def __len__(self) -> int:
        return len(self._jobs)

    @property
    def active_count(self) -> int:
        """The number of jobs that have not ended."""
        return self.active_jobs.total()

    def with_key(self, owner: str, key: str) -> Job | None:
        """Return the job that the owner has submitted with this key."""
        return self._by_key.get((owner, key))

    def element(self, element_id: str) -> tuple[Job, int]:
        """Return the job and the position of an element that exists."""
        job_id, _, index = element_id.partition(".")
        job = self._jobs[int(job_id)]
        position = job.position_of(int(index or 0))
        assert position is not None, element_id
        return job, position

    def run_of(self, job: Job, position: int) -> Run:
        """Return an element's attempts."""
        return self.runs.get(job.element_id(position), NO_RUN)

    def runs_of(self, job: Job) -> list[tuple[int, Run]]:
        """Return the position and the attempts of each element that has a record, in order."""
        ids = self._run_ids.get(job.id, ())
        found = ((self.element(each)[1], self.runs[each]) for each in ids)
        return sorted(found, key=lambda each: each[0])

    def add(self, job: Job) -> None:
        """Store a new job and set its ID. IDs are never reused."""
        job.id = self._counters["last_id"] = self._counters.get("last_id", 0) + 1
        self._records[str(job.id)] = job.record
        self._index(job)

    def put_run(self, job: Job, position: int, run: Run) -> None:
        """Store an element's attempts."""
        self.runs[job.element_id(position)] = run
        self._run_ids.setdefault(job.id, set()).add(job.element_id(position))

    def has_room(self, role: str) -> bool:
        """Return whether the role has more room than its unfinished jobs will need."""
        return self._term.store.free_bytes(role) > self.reserved_bytes[role]

    def end_element(self, job: Job, position: int, state: State) -> None:
        """Store an element's result."""
        job.set_state(position, state)
        if job.element_id(position) in self.runs:
            self._mark_run_ended(job, job.element_id(position))
        self._store_results(job, [position // CHUNK])

    def cancel_waiting(self, job: Job) -> None:
        """Cancel all of the job's elements that are queued or wait for a retry."""
        for element_id in sorted(self._run_ids.get(job.id, ())):
            if job.states[self.element(element_id)[1]] in (State.QUEUED, State.RETRYING):
                self._mark_run_ended(job, element_id)
        for state in (State.QUEUED, State.RETRYING):
            job.states = job.states.replace(bytes([state]), bytes([State.CANCELLED]))
        job.recount()
        self._store_results(job, list(range(-(-len(job.states) // CHUNK))))

    def prune(self) -> bool:
        """Delete some of the history that exceeds its limits. Return whether more may be left."""
        count = 0
        for each in islice(self._history.excess(), PRUNED_MAX):
            count += 1
            if isinstance(each, Job):
                self._forget(each)
            else:
                job = self.element(each)[0]
                self._run_ids[job.id].remove(each)
                self._forget_run(job, each)
        return count == PRUNED_MAX

    def _role_of_row(self, key: str, _: object) -> str:
        return self._jobs[int(key.partition("/")[0].partition(".")[0])].record.role

    def _store_results(self, job: Job, chunks: list[int]) -> None:
        for chunk in chunks:
            states = job.states[chunk * CHUNK : (chunk + 1) * CHUNK]
            self._results[f"{job.id}/{chunk}"] = bytes(states.translate(_AS_STORED))
        if not job.unfinished and not job.record.ended_at:
            job.record = self._records[str(job.id)] = replace(job.record, ended_at=self._term.now())
            self._mark_ended(job)

    def _index(self, job: Job) -> None:
        self._jobs[job.id] = job
        self._count_active(job, 1)
        if key := job.record.definition.key:
            self._by_key[job.record.owner, key] = job

    def _count_active(self, job: Job, sign: int) -> None:
        role = job.record.role
        self.active_jobs[role] += sign
        self.active_elements[role] += sign * len(job.states)
        self.reserved_bytes[role] += sign * job.reserved_bytes

    def _mark_ended(self, job: Job) -> None:
        self._count_active(job, -1)
        self._history.add_job(job, stored_size(job.record) + len(job.states))

    def _mark_run_ended(self, job: Job, element_id: str) -> None:
        self._history.add_run(job.record.role, element_id, stored_size(self.runs[element_id]))

    def _forget(self, job: Job) -> None:
        self._by_key.pop((job.record.owner, job.record.definition.key), None)
        for start in range(0, len(job.states), CHUNK):
            self._results.pop(f"{job.id}/{start // CHUNK}", None)
        for element_id in self._run_ids.pop(job.id, ()):
            self._forget_run(job, element_id)
        self._history.remove_job(job)
        del self._records[str(job.id)], self._jobs[job.id]

    def _forget_run(self, job: Job, element_id: str) -> None:
        del self.runs[element_id]
        self._history.remove_run(job.record.role, element_id)

    def _load(self) -> None:
        for job_id in sorted(map(int, self._records)):
            self._index(Job(job_id, self._records[str(job_id)]))
        started: set[int] = set()
        for key, states in self._results.items():
            job_id, chunk = map(int, key.split("/"))
            self._jobs[job_id].states[chunk * CHUNK : chunk * CHUNK + len(states)] = states
            started.add(job_id)
        for job in sorted(map(self._jobs.__getitem__, started), key=lambda j: j.record.ended_at):
            job.recount()
            if job.record.ended_at:
                self._mark_ended(job)
        for element_id in self.runs:
            job, position = self.element(element_id)
            self._run_ids.setdefault(job.id, set()).add(element_id)
            if State(job.states[position]).is_ended:
                self._mark_run_ended(job, element_id)
