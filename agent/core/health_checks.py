"""Schedules health and readiness checks, evaluates their results and kills unhealthy tasks."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import islice

from agent.core.effects import AskTask, SendStatuses
from agent.core.events import StateChanged
from agent.core.kills import kill_of, kill_together
from agent.core.state import State, Tally, ask, judge, sum_up
from agent.core.status_updates import Outcome, next_status, plan_retry
from protocol.messages.values import Check, TaskReason, Verdict
from protocol.model.task import describe_check
from protocol.support.decision import Decision

ASKED_MAX = 64  # Per decision. The remaining checks are due again immediately.
# With this many unacknowledged updates of a launch, check results are not reported.
PENDING_MAX = 8


@dataclass(frozen=True, slots=True)
class CheckAnswered:
    """A check finished. `error` describes the failure, or is empty if the check passed."""

    launch: int
    place: int  # Index of the check in the task description.
    fault: str = ""


@dataclass(frozen=True, slots=True)
class TalliesNoted:
    """Soft event: the new state of a launch's checks."""

    launch: int
    tallies: tuple[Tally, ...]


def ask_due(state: State, now_ns: int) -> Iterator[tuple[AskTask, TalliesNoted]]:
    """Yield an effect and a soft event for each check that is due."""
    due = (
        (launch, place)
        for launch, tallies in state.checked.items()
        for place, tally in enumerate(tallies)
        if tally.due_ns <= now_ns
    )
    noted: dict[int, tuple[Tally, ...]] = {}
    for launch, place in islice(due, ASKED_MAX):
        check = state.tasks[launch].description.checks[place]
        tallies = noted.get(launch, state.checked[launch])
        noted[launch] = _with(tallies, place, ask(check, tallies[place], now_ns))
        yield AskTask(launch, place), TalliesNoted(launch, noted[launch])


def decide_answered(state: State, command: CheckAnswered, now_ns: int) -> Outcome:
    """Record a check result, report a change of health or readiness, and kill an unhealthy task.

    If too many updates are unacknowledged, the change is reported after a later result.
    """
    tallies = state.checked.get(command.launch)
    if tallies is None:
        return Decision()  # The task has ended or is being killed.
    record = state.tasks[command.launch]
    checks = record.description.checks
    check, tally = checks[command.place], tallies[command.place]
    has_passed = not command.fault
    tally = judge(check, tally, has_passed=has_passed, started_ns=record.started_ns, now_ns=now_ns)
    tallies = _with(tallies, command.place, tally)
    noted = TalliesNoted(command.launch, tallies)
    health = sum_up(checks, tallies, is_readiness=False)
    if health is Verdict.FAILING:
        text = _describe(check, tally, command.fault)
        return kill_together(state, (kill_of(record, TaskReason.UNHEALTHY, text),), now_ns)
    readiness = sum_up(checks, tallies, is_readiness=True)
    told = replace(
        record.newest,
        health=health or record.newest.health,
        readiness=readiness or record.newest.readiness,
    )
    if told == record.newest or len(record.pending) >= PENDING_MAX:
        return Decision(soft=(noted,))
    text = _describe(check, tally, command.fault) if command.fault else ""
    status = next_status(record, record.newest.state, TaskReason.CHECKED, text, now_ns)
    status = replace(status, health=told.health, readiness=told.readiness)
    return Decision(
        events=(StateChanged(status, record.start_ticks),),
        effects=(SendStatuses((status,)),),
        soft=(noted, *plan_retry(state, now_ns)),
    )


def apply_noted(state: State, event: TalliesNoted) -> None:
    """Store the state of a launch's checks."""
    if event.launch in state.checked:
        state.checked[event.launch] = event.tallies


def _with(tallies: tuple[Tally, ...], place: int, tally: Tally) -> tuple[Tally, ...]:
    return (*tallies[:place], tally, *tallies[place + 1 :])


def _describe(check: Check, tally: Tally, fault: str) -> str:
    times = f"{tally.failures} times in a row" if tally.failures > 1 else "once"
    return f"check {describe_check(check)} failed {times}, last: {fault}"
