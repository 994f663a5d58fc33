"""The stored state of jobs and runs. A field is never renamed, and a new field has a default."""

from typing import Literal, NamedTuple

import msgspec

from schedulers.sdk import Record

Trigger = Literal["schedule", "parents", "manual"]
ActiveState = Literal["queued", "pending", "running", "retrying"]
EndState = Literal["succeeded", "failed", "killed", "lost", "missed"]


class Origin(NamedTuple):
    """A run of a job with several children, as the runs that descend from it name it."""

    job: int  # The CRC-32 of the job's name, which is shorter than the name.
    number: int
    # False behind a job that also waits for unrelated parents, and so skips some of these runs.
    is_exact: bool


Lineage = tuple[Origin, ...]  # oldest first


class JobState(Record, frozen=True):
    """A job's position in its calendar, and its counters."""

    set_at: float = 0  # When the schedule was last changed.
    next_due: float | None = None  # The first due time that has not been decided yet.
    final_due: float | None = None  # The last due time of a schedule with a repeat count.
    decided_until: float = 0  # The latest due time that has been decided.
    done_parents: tuple[str, ...] = ()  # The parents that have succeeded for the job's next run.
    # The lineages of the successes that have not made the job due yet, by parent and newest first.
    unmatched: dict[str, tuple[Lineage, ...]] = msgspec.field(default_factory=dict)
    passed_run: int = 0  # The number of the latest run that counted for the job's children.
    runs: int = 0  # The number of the latest run.
    successes: int = 0
    errors: int = 0
    errors_since_success: int = 0
    missed: int = 0  # Runs that were recorded as missed.
    last_success: float = 0
    last_error: float = 0
    is_paused: bool = False  # The job is disabled, and a new definition does not enable it.


class Run(Record, frozen=True):
    """One execution of a job, with all of its attempts.

    A `queued` run waits for earlier runs, a `pending` one for its task to start, and a `retrying`
    one for the end of its back-off.
    """

    job: str
    number: int
    due_at: float
    trigger: Trigger = "schedule"
    state: ActiveState | EndState = "queued"
    last_due_at: float = 0  # One missed run stands for all due times from `due_at` to this one.
    start_by: float = 0  # The deadline for the start of the first attempt. 0: there is none.
    arguments: tuple[str, ...] | None = None  # They replace the job's arguments.
    lineage: Lineage = ()
    failures: int = 0  # Failed attempts that were retried.
    interruptions: int = 0  # Attempts that the cluster stopped. They use up no retry.
    instance: str = ""  # The SDK instance of the current attempt.
    retry_at: float = 0
    cancellation: str = ""  # Why the run is being stopped.
    # The following fields describe the latest attempt.
    task_id: str = ""
    agent_id: str = ""
    hostname: str = ""
    started_at: float = 0
    ended_at: float = 0
    message: str = ""
    elements: int = 0  # The progress that the task has reported.

    @property
    def key(self) -> str:
        """The run's key in its table."""
        return f"{self.job}/{self.number}"

    @property
    def is_active(self) -> bool:
        """Whether the run has not ended."""
        return self.state in ("queued", "pending", "running", "retrying")

    @property
    def duration_s(self) -> float | None:
        """The run time of the last attempt, if it started and has ended."""
        has_run = self.started_at and not self.is_active
        return max(0, self.ended_at - self.started_at) if has_run else None
