"""Decide what the end of an attempt means for its run and its job. All functions are pure."""

from msgspec.structs import replace

from protocol.messages.values import TaskReason, TaskState, TaskStatus
from schedulers.cron.job import Job
from schedulers.cron.records import EndState, JobState, Run
from schedulers.cron.schedules import seconds_of
from schedulers.sdk import Backoff, Launch

MESSAGE_CHARACTERS_MAX = 200  # the history holds many runs
JITTER = 0.2  # the largest fraction by which a back-off is shortened
RELAUNCH_S = 1.0  # after an agent has dropped a launch
KILLED_ON_REQUEST = (TaskReason.KILLED_BY_FRAMEWORK, TaskReason.KILLED_BY_OPERATOR)
NOT_RETRIED = (TaskReason.COMPLETION_TIME, TaskReason.INVALID_TASK)


def end(run: Run, state: EndState, message: str, at: float) -> Run:
    """Return the run in a final state."""
    message = message[:MESSAGE_CHARACTERS_MAX]
    return replace(
        run, state=state, message=message, ended_at=at, instance="", start_by=0, cancellation=""
    )


def after_attempt(job: Job, run: Run, launch: Launch, now: float, chance: float) -> Run:
    """Return the run after its launch has ended. `chance` is a random number from 0 to 1."""
    status = launch.status or TaskStatus(state=TaskState.GONE)
    run = replace(
        run, task_id=launch.task_ids[0], agent_id=launch.agent_id, hostname=launch.hostname
    )
    message = status.message or status.reason.name.lower().replace("_", " ")
    if status.state == TaskState.DROPPED:  # The task never started, so this is no attempt.
        if run.cancellation:
            return end(run, "killed", run.cancellation, now)
        return _retry(run, message, now + RELAUNCH_S)
    ended_at = status.stamp_ns / 1e9 or now
    is_lost = status.state in (TaskState.GONE, TaskState.UNREACHABLE)
    if not run.started_at and not is_lost and status.state != TaskState.ERROR:
        run = replace(run, started_at=launch.launched_at)
    if status.state == TaskState.FINISHED:
        return end(run, "succeeded", "", ended_at)
    if run.cancellation or status.reason in KILLED_ON_REQUEST:
        return end(run, "killed", run.cancellation or message, ended_at)
    if is_lost:
        # The task may have done its work, so a retry may run the job twice.
        message = f"the result on {launch.hostname} is unknown: {message}"
    may_retry = job.retry_lost if is_lost else status.reason not in NOT_RETRIED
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
