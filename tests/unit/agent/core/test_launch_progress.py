"""Whoever waits for a task hears how far it is, until it runs."""

from agent.core.state import Reason
from agent.core.tasks import ContainerStarted, LaunchProgressed
from protocol.messages.values import TaskState
from protocol.support.decision import Refused
from tests.unit.agent.core.harness import CoreHarness


def test_progress_is_told_in_order_and_then_the_start() -> None:
    life = CoreHarness()
    life.launch()
    for text in ("fetching a: 1 of 9 MiB", "fetching a: 5 of 9 MiB"):
        life.give(LaunchProgressed(1, text))
        newest = life.newest()
        assert (newest.state, newest.message) == (TaskState.STARTING, text)
    life.give(ContainerStarted(1, 77, 5))
    newest = life.newest()
    assert (newest.state, newest.message, newest.sequence) == (TaskState.RUNNING, "", 3)


def test_progress_of_what_runs_is_old() -> None:
    life = CoreHarness()
    life.run()
    reply = life.give(LaunchProgressed(1, "late"))
    assert isinstance(reply, Refused)
    assert reply.reason is Reason.KNOWN_LAUNCH
