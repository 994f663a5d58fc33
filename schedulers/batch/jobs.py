"""The stored jobs, their results, and the bounded history of the ended ones."""

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from schedulers.batch.job import Job, State
from schedulers.batch.records import JobRecord, Run
from schedulers.sdk import Term

CHUNK = 1024  # results per stored row, so that one result does not rewrite a whole array
HISTORY_S = 7 * 86_400.0
ENDED_JOBS_MAX = 20_000
ENDED_ELEMENTS_MAX = 1_000_000
ENDED_RUNS_MAX = 20_000  # An older element keeps its result, but not its attempts.
NO_RUN = Run()
# Running and retrying elements are stored as queued. Their instances and runs tell them apart.
_AS_STORED = bytes.maketrans(bytes([State.RUNNING, State.RETRYING]), bytes(2))


class Jobs(Mapping[int, Job]):
    """All jobs by their IDs, in the order of submission."""

    def __init__(self, term: Term) -> None:
        self._term = term
        self._records = term.store.table("jobs", JobRecord, is_checked=False)
        self._results = term.store.table("results", bytes, is_checked=False)
        self._counters = term.store.table("counters", int)
        self.runs = term.store.table("runs", Run, is_checked=False)  # by element ID
        self._jobs: dict[int, Job] = {}
        self._by_key: dict[tuple[str, str], Job] = {}
        self._ended: dict[int, Job] = {}  # oldest first
        self._ended_runs: dict[str, None] = {}  # oldest first
        self._run_ids: dict[int, set[str]] = {}  # by job
        self._ended_elements = 0
        self.active_elements = 0  # of the jobs that have not ended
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
        return len(self._jobs) - len(self._ended)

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

    def add(self, record: JobRecord) -> Job:
        """Store a new job. IDs are never reused."""
        job_id = self._counters["last_id"] = self._counters.get("last_id", 0) + 1
        self._records[str(job_id)] = record
        return self._index(job_id, record)

    def put_run(self, job: Job, position: int, run: Run) -> None:
        """Store an element's attempts."""
        self.runs[job.element_id(position)] = run
        self._run_ids.setdefault(job.id, set()).add(job.element_id(position))

    def end_element(self, job: Job, position: int, state: State) -> None:
        """Store an element's result."""
        job.set_state(position, state)
        if job.element_id(position) in self.runs:
            self._ended_runs[job.element_id(position)] = None
        self._store_results(job, [position // CHUNK])

    def cancel_waiting(self, job: Job) -> None:
        """Cancel all of the job's elements that are queued or wait for a retry."""
        for element_id in sorted(self._run_ids.get(job.id, ())):
            if job.states[self.element(element_id)[1]] in (State.QUEUED, State.RETRYING):
                self._ended_runs[element_id] = None
        for state in (State.QUEUED, State.RETRYING):
            job.states = job.states.replace(bytes([state]), bytes([State.CANCELLED]))
        job.recount()
        self._store_results(job, list(range(-(-len(job.states) // CHUNK))))

    def prune(self) -> None:
        """Forget the oldest history beyond its limits, and all of it while the store is full."""
        is_full = self._term.store.is_full
        while len(self._ended_runs) > ENDED_RUNS_MAX:
            element_id = next(iter(self._ended_runs))
            del self._ended_runs[element_id], self.runs[element_id]
            self._run_ids[self.element(element_id)[0].id].remove(element_id)
        # A client that waits for a job must still find its result, even in a full store.
        oldest = self._term.now() - (60 if is_full else HISTORY_S)
        while job := next(iter(self._ended.values()), None):
            is_excess = (
                len(self._ended) > ENDED_JOBS_MAX or self._ended_elements > ENDED_ELEMENTS_MAX
            )
            if not is_excess and job.record.ended_at > oldest:
                return
            self._forget(job)

    def _store_results(self, job: Job, chunks: list[int]) -> None:
        for chunk in chunks:
            states = job.states[chunk * CHUNK : (chunk + 1) * CHUNK]
            self._results[f"{job.id}/{chunk}"] = bytes(states.translate(_AS_STORED))
        if not job.unfinished and not job.record.ended_at:
            job.record = self._records[str(job.id)] = replace(job.record, ended_at=self._term.now())
            self._mark_ended(job)

    def _index(self, job_id: int, record: JobRecord) -> Job:
        job = self._jobs[job_id] = Job(job_id, record)
        self.active_elements += len(job.states)
        if record.definition.key:
            self._by_key[record.owner, record.definition.key] = job
        return job

    def _mark_ended(self, job: Job) -> None:
        self._ended[job.id] = job
        self.active_elements -= len(job.states)
        self._ended_elements += len(job.states)

    def _forget(self, job: Job) -> None:
        del self._jobs[job.id], self._ended[job.id], self._records[str(job.id)]
        self._ended_elements -= len(job.states)
        self._by_key.pop((job.record.owner, job.record.definition.key), None)
        for start in range(0, len(job.states), CHUNK):
            self._results.pop(f"{job.id}/{start // CHUNK}", None)
        for element_id in self._run_ids.pop(job.id, ()):
            del self.runs[element_id], self._ended_runs[element_id]

    def _load(self) -> None:
        for job_id in sorted(map(int, self._records)):
            self._index(job_id, self._records[str(job_id)])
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
                self._ended_runs[element_id] = None
