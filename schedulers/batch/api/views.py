"""Describe jobs, elements and users as JSON values."""

import dataclasses
import itertools
from typing import Any

import msgspec

from schedulers.batch.accounts import Account, dominant_share
from schedulers.batch.arrays import format_indexes
from schedulers.batch.definition import name_of
from schedulers.batch.job import RETRYING_MAX, Job, State
from schedulers.batch.scheduler import BatchScheduler
from schedulers.sdk.http.redaction import redact
from schedulers.sdk.placement import explain_shortage
from schedulers.sdk.template import MEBIBYTE

ELEMENTS_SHOWN = 20  # of an array, in each of the states failed, retrying and running

Json = dict[str, Any]


def summarize(job: Job) -> Json:
    """Return a job's row in a list."""
    record = job.record
    return {
        "id": str(job.id),
        "name": name_of(record.definition),
        "owner": record.owner,
        "role": record.role,
        "state": job.state.name.lower(),
        "priority": record.definition.priority,
        "array": record.definition.array,
        "counts": {each.name.lower(): job.counts[each] for each in State},
        "submittedAt": record.submitted_at,
        "endedAt": record.ended_at or None,
    }


def describe(scheduler: BatchScheduler, job: Job, position: int | None, sees_values: bool) -> Json:
    """Return a job with its notable elements, or with the one element at `position`."""
    view, definition = summarize(job), msgspec.to_builtins(job.record.definition)
    if position is not None:
        positions = [position]
        view |= {"id": job.element_id(position), "state": State(job.states[position]).name.lower()}
    elif job.is_array:
        notable = map(job.positions_in, (State.FAILED, State.RETRYING, State.RUNNING))
        positions = sorted(p for each in notable for p in itertools.islice(each, ELEMENTS_SHOWN))
    else:
        positions = [0]
    is_queued = job.counts[State.QUEUED] if position is None else view["state"] == "queued"
    failed = (job.indexes[each] for each in job.positions_in(State.FAILED) if job.is_array)
    return view | {
        "reason": why_queued(scheduler, job) if is_queued else "",
        "failedIndexes": format_indexes(failed),
        "definition": definition if sees_values else redact(definition),
        "elements": [_describe_element(scheduler, job, each) for each in positions],
    }


def why_impossible(scheduler: BatchScheduler, job: Job) -> str:
    """Return why the job could not run even in an empty cluster, or "" if it could."""
    if job.record.role not in scheduler.term.framework.roles:
        return f"the scheduler no longer has the role {job.record.role}"
    if scheduler.dispatcher.is_possible(job.need):
        return ""
    empty = [dataclasses.replace(each, free=each.total) for each in scheduler.agents.hosts or ()]
    shortage = explain_shortage(job.need, empty)
    return shortage and f"it would not fit an empty cluster: {shortage}"


def why_queued(scheduler: BatchScheduler, job: Job, *, has_place: bool = True) -> str:
    """Return why the job's queued elements have not started, and its place in the queue."""
    record, hosts = job.record, scheduler.agents.hosts
    if job.counts[State.RETRYING] >= RETRYING_MAX:
        return f"{RETRYING_MAX} of its elements wait for a retry"
    if not job.ready:
        return f"maxParallel allows only {record.definition.max_parallel} running elements"
    if impossible := why_impossible(scheduler, job):
        return impossible
    reasons = [
        (hosts is not None and explain_shortage(job.need, hosts))
        or f"it waits for an offer, and `quorate explain {record.role}` shows the role's quota"
    ]
    if not has_place:
        return reasons[0]
    account = scheduler.dispatcher.accounts[record.role][record.owner]
    place = (-record.definition.priority, job.id)
    entries = (each for bucket in account.buckets.values() for each in bucket.heap)
    if ahead := sum(each[:2] < place and each[2].listed > 0 for each in entries):
        reasons.append(f"earlier jobs of {record.owner}: {ahead}")
    waiting = scheduler.dispatcher.waiting_accounts(record.role)
    if account in waiting and (before := waiting.index(account)):
        reasons.append(f"users that are served first: {before}")
    return "; ".join(reasons)


def describe_users(scheduler: BatchScheduler, role: str) -> list[Json]:
    """Return the usage and the share of each user of a role."""
    accounts, totals = scheduler.dispatcher.accounts.get(role, {}), scheduler.dispatcher.totals
    views = []
    for owner in sorted({*accounts, *scheduler.weights.get(role, ())}):
        account = accounts.get(owner) or Account(role, owner, scheduler.weight_of(role, owner))
        views.append(
            {
                "owner": owner,
                "role": role,
                "weight": account.weight,
                "share": dominant_share(account.usage, totals),
                "running": len(account.running),
                "waiting": account.waiting,
                "cpus": account.usage["cpus"] / 1000,
                "mem": account.usage["mem"] / MEBIBYTE,
            }
        )
    return views


def _describe_element(scheduler: BatchScheduler, job: Job, position: int) -> Json:
    run, state = scheduler.jobs.run_of(job, position), State(job.states[position])
    first = run.attempts - len(run.latest) + 1
    attempts = [
        {
            "number": number,
            "taskId": each.task_id,
            "hostname": each.hostname,
            "startedAt": each.started_at,
            "endedAt": each.ended_at,
            "outcome": each.outcome,
            "exitCode": each.exit_code,
            "message": each.message,
        }
        for number, each in enumerate(run.latest, first)
    ]
    instance = scheduler.instances.get(job.element_id(position))
    if instance and (launch := instance.launch):
        phase = "running" if launch.started_at else "starting"
        phase = "unreachable" if launch.unreachable_at else "stopping" if launch.kill_at else phase
        attempts.append(
            {
                "number": run.attempts + 1,
                "taskId": launch.task_ids[0],
                "hostname": launch.hostname,
                "startedAt": launch.started_at or launch.launched_at,
                "endedAt": None,
                "outcome": phase,
                "exitCode": None,
                "message": "",
            }
        )
    return {
        "id": job.element_id(position),
        "state": state.name.lower(),
        "failures": run.failures,
        "losses": run.losses,
        "preemptions": run.preemptions,
        "retryAt": run.retry_at if state == State.RETRYING else None,
        "attempts": attempts,
    }
