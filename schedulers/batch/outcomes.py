"""Decide whether an ended attempt is retried. All functions are pure."""

from msgspec.structs import replace

from protocol.messages.values import TaskReason, TaskState, TaskStatus
from schedulers.batch.definition import Definition
from schedulers.batch.job import State
from schedulers.batch.records import Attempt, Outcome, Run
from schedulers.sdk import Backoff, Launch

ATTEMPTS_KEPT = 3
MESSAGE_CHARACTERS_MAX = 200
LOSSES_MAX = 20  # A job that crashes its agents must not be retried for ever.
RETRY_DELAY_S_MAX = 600.0
AFTER_LOSS = Backoff(1, 2, 60)
PREEMPTIONS = frozenset({TaskReason.PREEMPTED, TaskReason.REVOKED, TaskReason.AGENT_DRAINING})
LOST_STATES = frozenset({TaskState.GONE, TaskState.UNREACHABLE, TaskState.DROPPED})
LOST_REASONS = frozenset(
    {
        TaskReason.AGENT_FORGOT,
        TaskReason.AGENT_GONE,
        TaskReason.AGENT_REMOVED,
        TaskReason.AGENT_RESTARTED,
        TaskReason.CUT_OFF,
        TaskReason.FRAMEWORK_REMOVED,
        TaskReason.SUPERVISOR_LOST,
    }
)


def after_attempt(job: Definition, run: Run, launch: Launch, now: float) -> tuple[Run, State]:
    """Return an element's record and state after its launch has ended."""
    status = launch.status or TaskStatus(state=TaskState.GONE)
    outcome = _classify(status, run)
    attempt = _describe(launch, status, outcome, now)
    if run.stopped_as == outcome == "preempted":
        attempt = replace(attempt, message="preempted for a user with a smaller share")
    is_cancelled = run.stopped_as == "cancelled" or outcome == "cancelled"
    run = Run(
        attempts=run.attempts + 1,
        failures=run.failures + (outcome == "failed"),
        losses=run.losses + (outcome == "lost"),
        preemptions=run.preemptions + (outcome == "preempted"),
        latest=(*run.latest, attempt)[-ATTEMPTS_KEPT:],
    )
    if outcome == "succeeded":
        return run, State.SUCCEEDED
    if is_cancelled:
        return run, State.CANCELLED
    if outcome == "preempted":
        return run, State.QUEUED
    if outcome == "lost":
        may_retry, delay_s = run.losses < LOSSES_MAX, AFTER_LOSS.delay_s(run.losses)
    else:
        may_retry = run.failures <= job.retries and status.reason != TaskReason.INVALID_TASK
        first_s = job.retry_delay_seconds
        delay_s = Backoff(first_s, 2, max(first_s, RETRY_DELAY_S_MAX)).delay_s(run.failures)
    if not may_retry:
        return run, State.FAILED
    return replace(run, retry_at=now + delay_s), State.RETRYING


def _classify(status: TaskStatus, run: Run) -> Outcome:
    if status.state == TaskState.FINISHED:
        return "succeeded"
    if run.stopped_as:
        return run.stopped_as
    if status.reason == TaskReason.KILLED_BY_OPERATOR:
        return "cancelled"
    if status.reason in PREEMPTIONS:
        return "preempted"
    return "lost" if status.state in LOST_STATES or status.reason in LOST_REASONS else "failed"


def _describe(launch: Launch, status: TaskStatus, outcome: Outcome, now: float) -> Attempt:
    has_exited = status.reason == TaskReason.COMMAND_EXITED or outcome == "succeeded"
    code = 128 + status.signal if status.signal else status.exit_code if has_exited else None
    message = status.message or status.reason.name.lower().replace("_", " ")
    return Attempt(
        launch.task_ids[0],
        launch.hostname,
        round(launch.started_at or launch.launched_at, 1),
        round(now, 1),
        outcome,
        code,
        "" if outcome == "succeeded" else message[:MESSAGE_CHARACTERS_MAX],
    )
