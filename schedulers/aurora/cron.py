"""Start the instances of cron jobs when their schedules are due. Schedules are in UTC."""

from datetime import UTC
from functools import partial

from msgspec.structs import replace

from schedulers.aurora.definition import Job
from schedulers.aurora.jobs import Jobs
from schedulers.aurora.records import Schedule
from schedulers.sdk import Instances, Term
from schedulers.sdk.crontab import Crontab


class Cron:
    """Keeps one timer for each schedule. Runs that were missed without a leader become one run."""

    def __init__(self, term: Term, instances: Instances, jobs: Jobs) -> None:
        self._term, self._instances, self._jobs = term, instances, jobs
        for key in jobs.records:
            self._set_timer(key)

    def schedule(self, job: Job) -> None:
        """Store a cron job. Running instances keep their version until the next run."""
        next_at = Crontab(job.cron_schedule, UTC).after(self._term.now())
        kills_existing = job.cron_collision_policy == "KILL_EXISTING"
        self._jobs.define(job, Schedule(job.cron_schedule, kills_existing, next_at))
        self._set_timer(job.key)

    def deschedule(self, key: str) -> None:
        """Remove a job's schedule. Running instances continue."""
        record = self._jobs.records[key]
        self._jobs.records[key] = replace(record, schedule=None, changed_at=self._term.now())
        self._term.timers.cancel(("cron", key))

    def start_run(self, key: str) -> bool:
        """Start a run, unless the collision policy forbids it. Return whether it started."""
        schedule = self._jobs.records[key].schedule
        assert schedule is not None
        if not schedule.kills_existing and self._jobs.active(key):
            return False
        self._jobs.start_all(key)
        return True

    def _set_timer(self, key: str) -> None:
        if schedule := self._jobs.records[key].schedule:
            self._term.timers.set(("cron", key), schedule.next_at, partial(self._fire, key))

    def _fire(self, key: str) -> None:
        if not self._instances.reconciliation.is_done:  # The previous run may have ended.
            self._instances.reconciliation.defer(("cron", key), partial(self._fire, key))
            return
        record, now = self._jobs.records.get(key), self._term.now()
        if record is None or record.schedule is None:
            return
        if record.schedule.next_at <= now:
            next_at = Crontab(record.schedule.expression, UTC).after(now)
            schedule = replace(record.schedule, next_at=next_at)
            self._jobs.records[key] = replace(record, schedule=schedule)
            self.start_run(key)
        self._set_timer(key)
