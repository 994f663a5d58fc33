"""Batch jobs as rows of the workload list."""

import itertools
from collections.abc import Callable, Iterator
from functools import partial

from schedulers.batch.api.views import why_queued
from schedulers.batch.definition import name_of
from schedulers.batch.job import Job, State
from schedulers.batch.scheduler import BatchScheduler
from schedulers.sdk.http.workloads import Entry
from schedulers.sdk.workloads import TASKS_MAX, Workload, task_ids_of

ExplainQueued = Callable[[Job, bool], str]


def list_entries(scheduler: BatchScheduler) -> Iterator[Entry]:
    """Yield the running jobs, the waiting jobs from the oldest, and the ended from the newest."""
    reasons: dict[object, str] = {}

    def explain(job: Job, is_named: bool) -> str:
        # The place in the queue takes a pass over the queue, and a shortage one over the agents.
        if is_named or not job.ready:
            return why_queued(scheduler, job)
        if (key := (job.record.role, job.need)) not in reasons:
            reasons[key] = why_queued(scheduler, job, has_place=False)
        return reasons[key]

    jobs = list(scheduler.jobs.values())
    for job in itertools.chain(
        (each for each in jobs if each.counts[State.RUNNING]),
        (each for each in jobs if not each.counts[State.RUNNING] and each.unfinished),
        (each for each in reversed(jobs) if not each.unfinished),
    ):
        record, describe = job.record, partial(_describe, scheduler, job, explain)
        alias = name_of(record.definition)
        yield Entry("batch", str(job.id), record.role, describe, alias, not job.unfinished)


def _describe(
    scheduler: BatchScheduler, job: Job, explain: ExplainQueued, is_named: bool
) -> Workload:
    restarts, ended_tasks, failures = 0, [], []
    for position, run in scheduler.jobs.runs_of(job):
        state = State(job.states[position])
        restarts += max(0, run.attempts - state.is_ended)
        failures += [each for each in run.latest if each.outcome == "failed"]
        if run.latest and state != State.RUNNING:
            ended_tasks.append(run.latest[-1].task_id)
    task_ids: tuple[str, ...] = ()
    if is_named:
        running = map(job.element_id, itertools.islice(job.positions_in(State.RUNNING), TASKS_MAX))
        task_ids = (*task_ids_of(filter(None, map(scheduler.instances.get, running))), *ended_tasks)
    reason = "waiting for a retry" if job.counts[State.RETRYING] else ""
    return Workload(
        kind="batch",
        name=str(job.id),
        role=job.record.role,
        state=job.state.name.lower(),
        running=job.counts[State.RUNNING],
        wanted=job.unfinished,
        restarts=restarts,
        reason=explain(job, is_named) if job.counts[State.QUEUED] else reason,
        task_ids=task_ids,
        failed_task_id=max(failures, key=lambda each: each.ended_at).task_id if failures else "",
    )
