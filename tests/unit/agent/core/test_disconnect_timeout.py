"""Fences: what must not outlive the links to the masters is ended by the agent alone."""

from dataclasses import replace

from agent.core.deadlines import SetMasterConnected, due
from agent.core.effects import KillContainer
from agent.core.status_updates import Tick
from agent.core.tasks import AcceptLaunch, ContainerEnded, ContainerStarted
from protocol.messages.values import TaskReason, TaskState
from tests.unit.agent.core.harness import GRACE_NS, SECOND_NS, CoreHarness, launch_of

ALONE_NS = 30 * SECOND_NS


def fenced_life() -> CoreHarness:
    """Return a life whose only task runs, and must not do so for long without masters."""
    life = CoreHarness()
    launch = launch_of(1, "t1")
    description = replace(launch.description, cut_off_ns=ALONE_NS)
    life.give(SetMasterConnected(is_led=True))
    life.give(AcceptLaunch(replace(launch, description=description)))
    life.give(ContainerStarted(1, 101, 7))
    life.acknowledge(1)
    return life


def test_task_ends_when_no_master_was_heard_for_too_long() -> None:
    life = fenced_life()
    assert due(life.state) is None
    life.give(SetMasterConnected(is_led=False))
    assert due(life.state) == life.now_ns + ALONE_NS
    life.now_ns += ALONE_NS
    assert life.give(Tick())[0] == KillContainer(1, GRACE_NS)  # type: ignore[index]
    life.give(ContainerEnded(1, signal=15))
    newest = life.newest()
    assert (newest.state, newest.reason) == (TaskState.KILLED, TaskReason.CUT_OFF)


def test_task_runs_on_when_a_master_is_heard_in_time() -> None:
    life = fenced_life()
    life.give(SetMasterConnected(is_led=False))
    life.now_ns += ALONE_NS - 1
    life.give(SetMasterConnected(is_led=True))
    life.now_ns += ALONE_NS
    assert due(life.state) is None


def test_time_counts_from_the_first_loss() -> None:
    life = fenced_life()
    life.give(SetMasterConnected(is_led=False))
    first_ns = life.now_ns
    life.now_ns += SECOND_NS
    life.give(SetMasterConnected(is_led=False))
    assert due(life.state) == first_ns + ALONE_NS
