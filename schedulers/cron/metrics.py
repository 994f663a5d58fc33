"""The Prometheus samples of a leading cron scheduler."""

from collections.abc import Iterator

from observability.metrics import schedulers as families
from schedulers.cron.scheduler import CronScheduler


def samples(scheduler: CronScheduler) -> Iterator[families.Sample]:
    """Yield the samples. Counters start at zero with each term as leader."""
    for role in scheduler.term.framework.roles:
        for state in ("enabled", "disabled"):
            yield families.JOBS, (role, state), 0
        for state in ("queued", "pending", "running", "retrying"):
            yield families.RUNS, (role, state), 0
    for name, job in scheduler.jobs.items():
        role = scheduler.role_of(job)
        yield families.JOBS, (role, "disabled" if job.disabled else "enabled"), 1
        for run in scheduler.runs.active(name):
            yield families.RUNS, (role, run.state), 1
        for outcome, count in scheduler.outcome_counts.get(name, {}).items():
            yield families.ENDED_RUNS, (role, name, outcome), count
        if succeeded_at := scheduler.states[name].last_success:
            yield families.LAST_SUCCESS, (role, name), succeeded_at
    yield families.DROPPED_NOTIFICATIONS, (), scheduler.outbox.dropped
