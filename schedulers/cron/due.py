"""Decide which due times run and which are missed. All functions are pure."""

import math
import re
from dataclasses import dataclass

from msgspec.structs import replace

from schedulers.cron.job import Job
from schedulers.cron.records import JobState
from schedulers.cron.schedules import Interval, parse_schedule

CATCH_UP_MAX = 100  # runs of one job after an outage; the earlier ones are missed
_ONCE = re.compile(r"\s*R0*1/[^/]", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class DuePlan:
    """The decision about all due times from a job's `next_due` up to now."""

    state: JobState  # With `next_due` in the future.
    runs: tuple[float, ...]  # The due times to run, oldest first.
    missed: tuple[float, float] | None  # The first and the last of the due times before those.


def reschedule(old: Job | None, new: Job, state: JobState, now: float) -> JobState:
    """Return a job's state after its definition has been created or replaced.

    An unchanged schedule keeps its position. Times before a job was created or enabled are not due.
    The exception is a new interval's latest time while its window is open, so that a start of "now"
    runs at once. A one-time job runs at its own time or never.
    """
    parents = set(new.parents) if len(new.parents) > 1 else set()
    state = replace(
        state,
        done_parents=tuple(each for each in state.done_parents if each in parents),
        unmatched={name: each for name, each in state.unmatched.items() if name in parents},
    )
    if not new.schedule:
        return replace(state, next_due=None, final_due=None)
    written = (new.schedule, new.schedule_time_zone)
    if old is not None and (old.schedule, old.schedule_time_zone) == written:
        if not old.disabled or new.disabled or state.next_due is None or state.next_due >= now:
            return state
        if state.decided_until >= state.set_at - new.window_s:
            due = parse_schedule(*written, state.set_at).after(now)
            return replace(state, next_due=_unless_exhausted(due, state.final_due))
        # The schedule has not had a run yet, so its repeat count starts now.
    calendar = parse_schedule(*written, now)
    first, final = calendar.after(max(now, state.decided_until)), None
    if isinstance(calendar, Interval):
        latest = calendar.before(first)
        if latest > state.decided_until and now < latest + new.window_s:
            first = latest
        if calendar.repeats is not None:
            final = calendar.at(calendar.count_until(first) - 2 + calendar.repeats)
    if (only := only_due_time(new)) is not None:
        is_open = only > state.decided_until and now < only + new.window_s
        first, final = only if is_open else math.inf, only
    return replace(state, set_at=now, next_due=_unless_exhausted(first, final), final_due=final)


def only_due_time(job: Job) -> float | None:
    """Return the time of a schedule that names one time, such as `R1/2026-06-01T12:00:00Z/`."""
    if not _ONCE.match(job.schedule):
        return None
    calendar = parse_schedule(job.schedule, job.schedule_time_zone, 0)
    assert isinstance(calendar, Interval)
    return calendar.start


def plan_due(job: Job, state: JobState, now: float) -> DuePlan:
    """Decide each due time up to now. The job's `next_due` must not be in the future."""
    first = state.next_due
    assert first is not None
    calendar = parse_schedule(job.schedule, job.schedule_time_zone, state.set_at)
    until = max(first, now if state.final_due is None else min(now, state.final_due))
    following = calendar.after(until)
    last = due = first if calendar.after(first) == following else calendar.before(following)
    runs: list[float] = []
    while due >= first and len(runs) < CATCH_UP_MAX:
        runs_late = job.missed_runs == "all" or (job.missed_runs == "last" and not runs)
        if now >= due + job.window_s and not runs_late:
            break
        runs.append(due)
        due = calendar.before(due) if due > first else -math.inf
    next_due = _unless_exhausted(following, state.final_due)
    return DuePlan(
        replace(state, next_due=next_due, decided_until=last),
        tuple(reversed(runs)),
        (first, due) if due >= first else None,
    )


def start_deadline(job: Job, due: float) -> float:
    """Return the time by which a scheduled run must start, or 0 if it may start at any time."""
    return due + job.window_s if job.missed_runs == "skip" else 0


def _unless_exhausted(due: float, final: float | None) -> float | None:
    return None if due == math.inf or (final is not None and due > final) else due
