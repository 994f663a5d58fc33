"""Decide what the end of an attempt means for its run and its job. All functions are pure."""

from msgspec.structs import replace

from protocol.messages.values import TaskReason, TaskStatus
from schedulers.cron.job import Job
from schedulers.cron.records import EndState, JobState, Run
from schedulers.cron.schedules import seconds_of
from schedulers.ends import TaskEnd, classify_end, describe_end
from schedulers.sdk import Backoff, Launch

MESSAGE_CHARACTERS_MAX = 200  # the history holds many runs
JITTER = 0.2  # the largest fraction by which a back-off is shortened
RELAUNCH_S = 1.0  # after a dropped launch or an interruption


def end(run: Run, state: EndState, message: str, at: float) -> Run:
    """Return the run in a final state."""
    message = message[:MESSAGE_CHARACTERS_MAX]
    run = replace(run, instance="", start_by=0, cancellation="", arguments=None)
    return replace(run, state=state, message=message, ended_at=at)


def after_attempt(job: Job, run: Run, launch: Launch, now: float, chance: float) -> Run:
    """Return the run after its launch has ended. `chance` is a random number from 0 to 1."""
    status, kind = launch.status or TaskStatus(), classify_end(launch.status)
    run = replace(
        run, task_id=launch.task_ids[0], agent_id=launch.agent_id, hostname=launch.hostname
    )
    message = describe_end(launch.status)
    if kind == TaskEnd.NOT_STARTED:  # This was no attempt, so the window still applies.
        if run.cancellation:
            return end(run, "killed", run.cancellation, now)
        return _retry(run, message, now + RELAUNCH_S)
    ended_at = status.stamp_ns / 1e9 or now
    is_lost = kind == TaskEnd.LOST
    if not run.started_at and not is_lost and kind != TaskEnd.INVALID:
        run = replace(run, started_at=launch.launched_at)
    if kind == TaskEnd.SUCCEEDED:
        return end(run, "succeeded", "", ended_at)
    if run.cancellation or kind == TaskEnd.CANCELLED:
        return end(run, "killed", run.cancellation or message, ended_at)
    if kind == TaskEnd.INTERRUPTED:
        run = replace(run, interruptions=run.interruptions + 1, start_by=0)
        return _retry(run, message, now + RELAUNCH_S)
    if is_lost:
        # The task may have done its work, so a retry may run the job twice.
        message = f"the result on {launch.hostname} is unknown: {message}"
        may_retry = job.retry_lost
    else:
        may_retry = kind == TaskEnd.FAILED and status.reason != TaskReason.COMPLETION_TIME
    if not may_retry or run.failures >= job.retries:
        return end(run, "lost" if is_lost else "failed", message, now if is_lost else ended_at)
    backoff = Backoff(seconds_of(job.retry_delay), 2, seconds_of(job.retry_delay_max))
    delay_s = backoff.delay_s(run.failures + 1) * (1 - JITTER * chance)
    return _retry(replace(run, failures=run.failures + 1, start_by=0), message, now + delay_s)


def count(state: JobState, run: Run) -> JobState:
    """Return the job's counters after the run has ended."""
    if run.state == "succeeded":
        successes = state.successes + 1
        return replace(
            state, successes=successes, errors_since_success=0, last_success=run.ended_at
        )
    if is_error(run):
        errors, since = state.errors + 1, state.errors_since_success + 1
        return replace(state, errors=errors, errors_since_success=since, last_error=run.ended_at)
    return replace(state, missed=state.missed + 1) if run.state == "missed" else state


def is_error(run: Run) -> bool:
    """Return whether the run counts as an error of its job."""
    return run.state in ("failed", "lost")


def _retry(run: Run, message: str, at: float) -> Run:
    message = message[:MESSAGE_CHARACTERS_MAX]
    return replace(run, state="retrying", message=message, retry_at=at, instance="")
