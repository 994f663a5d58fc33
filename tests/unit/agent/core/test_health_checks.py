"""Checks: when they are asked, what their answers add up to, and what follows of it."""

from collections.abc import Sequence
from dataclasses import replace

import pytest

from agent.core.deadlines import due
from agent.core.effects import KillContainer, RunCheck
from agent.core.health_checks import ERROR_PAUSE_NS, PENDING_MAX, PROMPT_UPDATES_MAX, CheckCompleted
from agent.core.state import INTERVAL_NS, RESULT_SLACK_NS, TIMEOUT_NS
from agent.core.status_updates import TakeOver, Tick
from agent.core.tasks import AcceptLaunch, ContainerEnded, ContainerStarted
from protocol.messages.values import Check, CheckKind, TaskReason, TaskState, Verdict
from protocol.support.decision import Refused
from tests.unit.agent.core.harness import GRACE_NS, SECOND_NS, CoreHarness, launch_of

HEALTH = Check(CheckKind.TCP, port=80)
READINESS = replace(HEALTH, is_readiness=True)


def checked_life(*checks: Check) -> CoreHarness:
    """Return a life whose only task runs, is asked this, and has no news for the master."""
    life = CoreHarness()
    launch = launch_of(1, "t1")
    description = replace(launch.description, checks=checks)
    life.give(AcceptLaunch(replace(launch, description=description)))
    life.give(ContainerStarted(1, 101, 7))
    life.acknowledge(1)
    return life


def asked(life: CoreHarness) -> list[int]:
    effects = life.give(Tick())
    assert not isinstance(effects, Refused)
    return [each.index for each in effects if isinstance(each, RunCheck)]


def answer(life: CoreHarness, faults: Sequence[str], place: int = 0) -> None:
    for error in faults:
        life.give(CheckCompleted(1, place, error))


def test_task_is_asked_after_its_delay_and_again_after_the_interval() -> None:
    life = checked_life(replace(HEALTH, delay_ns=3 * SECOND_NS), READINESS)
    assert asked(life) == [1]
    life.now_ns += 3 * SECOND_NS
    assert asked(life) == [0]
    assert asked(life) == []
    answer(life, [""])
    life.now_ns += INTERVAL_NS - 1
    assert asked(life) == []
    life.now_ns += 1
    assert asked(life) == [0]


def test_question_without_an_answer_is_asked_again() -> None:
    life = checked_life(HEALTH)
    assert asked(life) == [0]
    assert due(life.state) == life.now_ns + TIMEOUT_NS + RESULT_SLACK_NS


def test_only_a_change_is_told() -> None:
    life = checked_life(HEALTH, READINESS)
    answer(life, ["", "", "no"])
    answer(life, ["no", "no"], place=1)
    newest = life.newest()
    assert (newest.health, newest.readiness) == (Verdict.PASSING, Verdict.FAILING)
    assert (newest.state, newest.reason) == (TaskState.RUNNING, TaskReason.CHECKED)
    assert newest.sequence == 3
    assert newest.message == "check tcp:80 failed once, last: no"


@pytest.mark.parametrize(
    ("faults", "is_killed"),
    [
        (("no", "no"), False),
        (("no", "no", "", "no", "no"), False),
        (("no", "no", "no"), True),
        (("", "no", "no", "no"), True),
    ],
)
def test_task_is_ended_after_failures_in_a_row(faults: Sequence[str], is_killed: bool) -> None:
    life = checked_life(HEALTH)
    answer(life, faults)
    assert (life.newest().state is TaskState.KILLING) == is_killed
    assert (life.state.tasks[1].kill is not None) == is_killed


def test_ill_task_has_failed_and_its_end_says_why() -> None:
    life = checked_life(replace(HEALTH, failures_max=1))
    effects = life.give(CheckCompleted(1, 0, "refused"))
    assert isinstance(effects, tuple)
    assert KillContainer(1, GRACE_NS) in effects
    assert life.newest().health is Verdict.FAILING
    life.give(ContainerEnded(1, signal=15))
    newest = life.newest()
    assert (newest.state, newest.reason) == (TaskState.FAILED, TaskReason.UNHEALTHY)
    assert newest.message == "check tcp:80 failed once, last: refused; ended by signal 15"
    assert asked(life) == []


def test_failures_do_not_count_in_the_grace_until_one_has_passed() -> None:
    patient = replace(HEALTH, grace_ns=60 * SECOND_NS, failures_max=1)
    life = checked_life(patient)
    answer(life, ["no", "no"])
    assert life.newest().health is Verdict.UNKNOWN
    answer(life, [""])
    assert life.newest().health is Verdict.PASSING
    answer(life, ["no"])
    assert life.newest().state is TaskState.KILLING


def test_each_new_error_is_reported_until_the_check_passes() -> None:
    life = checked_life(replace(HEALTH, grace_ns=600 * SECOND_NS))
    answer(life, ["refused", "refused", "HTTP status 404", "HTTP status 404"])
    assert (life.newest().sequence, life.newest().health) == (3, Verdict.UNKNOWN)
    assert life.newest().message == "check tcp:80 has not passed yet, last: HTTP status 404"
    answer(life, [""])
    assert (life.newest().health, life.newest().message) == (Verdict.PASSING, "")


def test_error_that_always_differs_is_reported_only_after_a_pause() -> None:
    life = checked_life(replace(HEALTH, grace_ns=600 * SECOND_NS))
    answer(life, [f"error {number}" for number in range(50)])
    assert life.newest().sequence == PROMPT_UPDATES_MAX
    life.now_ns += ERROR_PAUSE_NS
    answer(life, ["later", "too soon"])
    assert life.newest().message.endswith("last: later")


def test_flapping_task_does_not_fill_the_log_without_a_master() -> None:
    life = checked_life(READINESS)
    answer(life, ["", "no"] * 20)
    assert len(life.state.tasks[1].pending) == PENDING_MAX
    assert life.newest().readiness is Verdict.FAILING
    life.acknowledge(life.newest().sequence)
    answer(life, [""])
    assert life.newest().readiness is Verdict.PASSING


def test_next_agent_goes_on_with_what_was_known() -> None:
    life = checked_life(HEALTH, READINESS)
    answer(life, [""])
    life.state = life.replayed()
    life.checkpoint.drop_soft(life.state)
    life.give(TakeOver())
    told = life.newest()
    assert asked(life) == [0, 1]
    answer(life, [""])
    assert life.newest() == told


def test_answer_that_comes_after_the_end_is_ignored() -> None:
    life = checked_life(HEALTH)
    life.kill()
    before = life.newest()
    answer(life, ["no"] * 5)
    assert life.newest() == before
