"""Decide whether an ended attempt is retried. All functions are pure."""

from msgspec.structs import replace

from protocol.messages.values import TaskReason, TaskStatus
from schedulers.batch.definition import Definition
from schedulers.batch.job import State
from schedulers.batch.records import Attempt, Outcome, Run
from schedulers.ends import TaskEnd, classify_end, describe_end
from schedulers.sdk import Backoff, Launch

ATTEMPTS_KEPT = 3
MESSAGE_CHARACTERS_MAX = 200
LOSSES_MAX = 20  # A job that crashes its agents must not be retried for ever.
RETRY_DELAY_S_MAX = 600.0
AFTER_LOSS = Backoff(1, 2, 60)
OUTCOMES: dict[TaskEnd, Outcome] = {
    TaskEnd.SUCCEEDED: "succeeded",
    TaskEnd.FAILED: "failed",
    TaskEnd.INVALID: "failed",
    TaskEnd.CANCELLED: "cancelled",
    TaskEnd.INTERRUPTED: "preempted",
    TaskEnd.LOST: "lost",
    TaskEnd.NOT_STARTED: "lost",  # An agent may drop every launch, so this needs a bound too.
}


def after_attempt(job: Definition, run: Run, launch: Launch, now: float) -> tuple[Run, State]:
    """Return an element's record and state after its launch has ended."""
    end = classify_end(launch.status)
    outcome = "succeeded" if end == TaskEnd.SUCCEEDED else run.stopped_as or OUTCOMES[end]
    attempt = _describe(launch, outcome, now)
    if run.stopped_as == outcome == "preempted":
        attempt = replace(attempt, message="preempted for a user with a smaller share")
    run = Run(
        attempts=run.attempts + 1,
        failures=run.failures + (outcome == "failed"),
        losses=run.losses + (outcome == "lost"),
        preemptions=run.preemptions + (outcome == "preempted"),
        latest=(*run.latest, attempt)[-ATTEMPTS_KEPT:],
    )
    if outcome == "succeeded":
        return run, State.SUCCEEDED
    if outcome == "cancelled":
        return run, State.CANCELLED
    if outcome == "preempted":
        return run, State.QUEUED
    if outcome == "lost":
        may_retry, delay_s = run.losses < LOSSES_MAX, AFTER_LOSS.delay_s(run.losses)
    else:
        may_retry = run.failures <= job.retries and end != TaskEnd.INVALID
        first_s = job.retry_delay_seconds
        delay_s = Backoff(first_s, 2, max(first_s, RETRY_DELAY_S_MAX)).delay_s(run.failures)
    if not may_retry:
        return run, State.FAILED
    return replace(run, retry_at=now + delay_s), State.RETRYING


def _describe(launch: Launch, outcome: Outcome, now: float) -> Attempt:
    status = launch.status or TaskStatus()
    has_exited = status.reason == TaskReason.COMMAND_EXITED or outcome == "succeeded"
    code = 128 + status.signal if status.signal else status.exit_code if has_exited else None
    return Attempt(
        launch.task_ids[0],
        launch.hostname,
        round(launch.started_at or launch.launched_at, 1),
        round(now, 1),
        outcome,
        code,
        "" if outcome == "succeeded" else describe_end(launch.status)[:MESSAGE_CHARACTERS_MAX],
    )
