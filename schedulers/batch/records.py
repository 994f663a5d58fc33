"""The stored state of jobs. A field is never renamed, and a new field has a default."""

from typing import Literal

from schedulers.batch.definition import Definition
from schedulers.sdk import Record

Outcome = Literal["succeeded", "failed", "cancelled", "preempted", "lost"]


class JobRecord(Record, frozen=True):
    """A submitted job. The results of its elements are in a table of their own."""

    owner: str
    role: str
    definition: Definition
    submitted_at: float
    ended_at: float = 0


class Attempt(Record, frozen=True):
    """One ended launch of an element."""

    task_id: str
    hostname: str
    started_at: float
    ended_at: float
    outcome: Outcome
    exit_code: int | None = None  # As in a shell, a signal counts as 128 plus its number.
    message: str = ""


class Run(Record, frozen=True):
    """The attempts of one element. An element that has never been launched has no record."""

    attempts: int = 0  # that have ended
    failures: int = 0  # Only these use up the job's retries.
    losses: int = 0  # attempts whose result is unknown
    preemptions: int = 0  # and other interruptions, such as a drain or a reboot
    latest: tuple[Attempt, ...] = ()
    retry_at: float = 0
    stopped_as: Literal["", "cancelled", "preempted"] = ""  # Why its launch is being stopped.
