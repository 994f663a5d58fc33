"""The stored state of jobs and updates. A field is never renamed, and a new one has a default."""

from typing import Literal

import msgspec

from schedulers.aurora.definition import UpdateConfig
from schedulers.sdk import Record

State = Literal[
    "ROLLING_FORWARD", "ROLLING_BACK", "ROLLED_FORWARD", "ROLLED_BACK", "ABORTED", "FAILED"
]


class Schedule(Record, frozen=True):
    """The schedule of a cron job."""

    expression: str
    kills_existing: bool
    next_at: float


class JobRecord(Record, frozen=True):
    """A job's latest definition. Its instances may still run other versions."""

    version: str
    instances: int
    changed_at: float
    schedule: Schedule | None = None


class Step(Record, frozen=True):
    """An instance that an update is changing."""

    is_started: bool = False  # False while the SLA does not allow the instance to stop.
    failures: int = 0


class Event(Record, frozen=True):
    """An entry in the history of an update."""

    at: float
    text: str


class Update(msgspec.Struct, omit_defaults=True):
    """A batched change of a job's instances. A restart is an update that keeps their versions."""

    id: str
    key: str
    config: UpdateConfig
    numbers: list[int]  # The instances to change, in order. A rollback replaces the list.
    before: dict[int, str]  # The version of each instance. An absent one did not exist.
    after: dict[int, str]
    job_before: JobRecord | None
    started_at: float
    is_restart: bool = False
    state: State = "ROLLING_FORWARD"
    is_paused: bool = False
    pulsed_at: float = 0
    begun: int = 0  # The number of entries of `numbers` that have had a step.
    batches: int = 0
    has_paused_for_batch: bool = False
    steps: dict[int, Step] = msgspec.field(default_factory=dict)
    failed: list[int] = msgspec.field(default_factory=list)
    events: list[Event] = msgspec.field(default_factory=list)  # The latest ones.
    dropped_events: int = 0

    @property
    def is_active(self) -> bool:
        """Whether the update has not ended."""
        return self.state in ("ROLLING_FORWARD", "ROLLING_BACK")

    @property
    def targets(self) -> dict[int, str]:
        """The version that each instance should have in the current direction."""
        return self.before if self.state == "ROLLING_BACK" else self.after

    def awaits_pulse(self, now: float) -> bool:
        """Return whether the update needs pulses and the last one is too old."""
        interval_s = self.config.pulse_interval_secs
        return interval_s is not None and now > self.pulsed_at + interval_s

    def status(self, now: float) -> str:
        """Return Aurora's name of the update's state."""
        if self.is_active and (self.is_paused or self.awaits_pulse(now)):
            direction = self.state.replace("ROLLING", "ROLL")
            return f"{direction}_{'PAUSED' if self.is_paused else 'AWAITING_PULSE'}"
        return self.state
