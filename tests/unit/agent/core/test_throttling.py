"""Squeezes: told in the stream of statuses, and never so often that they fill it."""

from agent.core.status_updates import PENDING_MAX, TaskThrottled
from agent.core.tasks import ContainerEnded
from protocol.messages.values import TaskReason, TaskState
from tests.unit.agent.core.harness import CoreHarness


def test_task_that_is_held_back_is_told_so_and_goes_on() -> None:
    life = CoreHarness()
    life.run()
    life.give(TaskThrottled(1, "held to 50%"))
    newest = life.newest()
    assert (newest.state, newest.reason) == (TaskState.RUNNING, TaskReason.THROTTLED)
    assert newest.message == "held to 50%"


def test_nothing_is_told_of_what_is_unknown_has_ended_or_is_ending() -> None:
    life = CoreHarness()
    assert life.give(TaskThrottled(7, "held")) == ()
    life.run()
    life.kill()
    before = life.newest()
    assert life.give(TaskThrottled(1, "held")) == ()
    assert life.newest() == before
    life.give(ContainerEnded(1))
    assert life.give(TaskThrottled(1, "held")) == ()


def test_statuses_that_nobody_acknowledges_do_not_pile_up() -> None:
    life = CoreHarness()
    life.run()
    for _ in range(3 * PENDING_MAX):
        life.give(TaskThrottled(1, "held"))
    assert len(life.state.tasks[1].pending) == PENDING_MAX
