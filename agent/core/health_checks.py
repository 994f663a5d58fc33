"""Schedules health and readiness checks, evaluates their results and kills unhealthy tasks."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import islice

from agent.core.effects import RunCheck, SendStatuses
from agent.core.events import StateChanged
from agent.core.kills import kill_of, kill_together
from agent.core.state import CheckState, State, combine_verdicts, mark_running, record_result
from agent.core.status_updates import Outcome, next_status, plan_retry
from protocol.messages.values import Check, TaskReason, TaskStatus, Verdict
from protocol.model.task import describe_check
from protocol.support.decision import Decision
from protocol.support.text import escape

CHECKS_MAX = 64  # Per decision. The remaining checks are due again immediately.
# With this many unacknowledged updates of a launch, check results are not reported.
PENDING_MAX = 8
# The error of a check that does not pass may differ in every run, and each report is a log entry.
# After a launch's first few updates, a new error is therefore reported only after a pause.
PROMPT_UPDATES_MAX, ERROR_PAUSE_NS = 6, 60_000_000_000


@dataclass(frozen=True, slots=True)
class CheckCompleted:
    """A check finished. `error` describes the failure, or is empty if the check passed."""

    launch: int
    index: int  # Index of the check in the task description.
    error: str = ""


@dataclass(frozen=True, slots=True)
class CheckStatesChanged:
    """Soft event: the new state of a launch's checks."""

    launch: int
    check_states: tuple[CheckState, ...]


def start_due_checks(state: State, now_ns: int) -> Iterator[tuple[RunCheck, CheckStatesChanged]]:
    """Yield an effect and a soft event for each check that is due."""
    due = (
        (launch, index)
        for launch, check_states in state.checked.items()
        for index, check_state in enumerate(check_states)
        if check_state.due_ns <= now_ns
    )
    changed: dict[int, tuple[CheckState, ...]] = {}
    for launch, index in islice(due, CHECKS_MAX):
        check = state.tasks[launch].description.checks[index]
        check_states = changed.get(launch, state.checked[launch])
        changed[launch] = _with(
            check_states, index, mark_running(check, check_states[index], now_ns)
        )
        yield RunCheck(launch, index), CheckStatesChanged(launch, changed[launch])


def decide_completed(state: State, command: CheckCompleted, now_ns: int) -> Outcome:
    """Record a check result, report a change of health or readiness, and kill an unhealthy task.

    A new error of a check that is not passing is reported too, so that users see why a task does
    not become available. If too many updates are unacknowledged, a later result is reported.
    """
    check_states = state.checked.get(command.launch)
    if check_states is None:
        return Decision()  # The task has ended or is being killed.
    record = state.tasks[command.launch]
    checks = record.description.checks
    check, check_state = checks[command.index], check_states[command.index]
    has_passed = not command.error
    check_state = record_result(
        check, check_state, has_passed=has_passed, started_ns=record.started_ns, now_ns=now_ns
    )
    check_states = _with(check_states, command.index, check_state)
    changed = CheckStatesChanged(command.launch, check_states)
    health = combine_verdicts(checks, check_states, is_readiness=False)
    if health is Verdict.FAILING:
        text = _describe(check, check_state, command.error)
        return kill_together(state, (kill_of(record, TaskReason.UNHEALTHY, text),), now_ns)
    readiness = combine_verdicts(checks, check_states, is_readiness=True)
    updated = replace(
        record.newest,
        health=health or record.newest.health,
        readiness=readiness or record.newest.readiness,
    )
    is_passing = (updated.readiness if check.is_readiness else updated.health) is Verdict.PASSING
    has_new_error = not is_passing and _is_new_error(command.error, record.newest, now_ns)
    if (updated == record.newest and not has_new_error) or len(record.pending) >= PENDING_MAX:
        return Decision(soft=(changed,))
    text = _describe(check, check_state, command.error) if command.error else ""
    status = next_status(record, record.newest.state, TaskReason.CHECKED, text, now_ns)
    status = replace(status, health=updated.health, readiness=updated.readiness)
    return Decision(
        events=(StateChanged(status, record.start_ticks),),
        effects=(SendStatuses((status,)),),
        soft=(changed, *plan_retry(state, now_ns)),
    )


def apply_changed(state: State, event: CheckStatesChanged) -> None:
    """Store the state of a launch's checks."""
    if event.launch in state.checked:
        state.checked[event.launch] = event.check_states


def _is_new_error(error: str, newest: TaskStatus, now_ns: int) -> bool:
    is_due = newest.sequence < PROMPT_UPDATES_MAX or now_ns - newest.stamp_ns >= ERROR_PAUSE_NS
    return is_due and not newest.message.endswith(escape(error))


def _with(
    check_states: tuple[CheckState, ...], index: int, check_state: CheckState
) -> tuple[CheckState, ...]:
    return (*check_states[:index], check_state, *check_states[index + 1 :])


def _describe(check: Check, check_state: CheckState, error: str) -> str:
    if not check_state.failures:
        return f"check {describe_check(check)} has not passed yet, last: {error}"
    times = f"{check_state.failures} times in a row" if check_state.failures > 1 else "once"
    return f"check {describe_check(check)} failed {times}, last: {error}"
