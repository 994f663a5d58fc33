"""Checks: tasks are asked whether they are well and ready; who is not well is ended."""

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

ASKED_MAX = 64  # in one decision; the others are due at once again
PENDING_MAX = 8  # statuses of one launch without acknowledgement; beyond it none tells of checks


@dataclass(frozen=True, slots=True)
class CheckAnswered:
    """A task was asked; `fault` says why it did not pass, nothing that it did."""

    launch: int
    place: int  # of the check in the task's description
    fault: str = ""


@dataclass(frozen=True, slots=True)
class TalliesNoted:
    """Soft: how the checks of a launch stand."""

    launch: int
    tallies: tuple[Tally, ...]


def ask_due(state: State, now_ns: int) -> Iterator[tuple[AskTask, TalliesNoted]]:
    """Yield the questions whose time has come."""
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
    """Count the answer; tell when it changes what is known of the task, and end one that is ill.

    What cannot be told now, as too much waits for the master, is told after a later answer.
    """
    tallies = state.checked.get(command.launch)
    if tallies is None:
        return Decision()  # it has ended, or is being ended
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
    """So the checks stand."""
    if event.launch in state.checked:
        state.checked[event.launch] = event.tallies


def _with(tallies: tuple[Tally, ...], place: int, tally: Tally) -> tuple[Tally, ...]:
    return (*tallies[:place], tally, *tallies[place + 1 :])


def _describe(check: Check, tally: Tally, fault: str) -> str:
    times = f"{tally.failures} times in a row" if tally.failures > 1 else "once"
    return f"check {describe_check(check)} failed {times}, last: {fault}"
