"""The end of tasks when their host shuts down: every task is interrupted, and none succeeds."""

from dataclasses import replace

import pytest

from agent.core.effects import KillContainer, SendStatuses
from agent.core.host_shutdown import ShutDownHost
from agent.core.kills import PropagateExits
from agent.core.recovery import Recover
from agent.core.tasks import AcceptLaunch, ContainerEnded, ContainerStarted
from protocol.messages.values import Group, TaskReason, TaskState
from schedulers.ends import TaskEnd, classify_end
from tests.unit.agent.core.harness import GRACE_NS, SECOND_NS, CoreHarness, launch_of
from tests.unit.agent.core.test_executors import launch_in, life_with_executor, say
from tests.unit.agent.core.test_groups import LEADING, begin


def with_grace(launch, grace_ns):
    return replace(launch, description=replace(launch.description, kill_grace_ns=grace_ns))


def graces_of(effects):
    return {each.launch: each.grace_ns for each in effects if isinstance(each, KillContainer)}


def assert_interrupted(status):
    assert (status.state, status.reason) == (TaskState.FAILED, TaskReason.AGENT_RESTARTED)
    assert "the host shut down" in status.message
    assert classify_end(status) is TaskEnd.INTERRUPTED


def test_each_task_gets_its_own_grace_period_and_a_clean_exit_is_no_success():
    core = CoreHarness()
    core.run(1, "t1")
    core.give(AcceptLaunch(with_grace(launch_of(2, "t2"), 90 * SECOND_NS)))
    core.give(ContainerStarted(2, 102, 7))
    assert graces_of(core.give(ShutDownHost())) == {1: GRACE_NS, 2: 90 * SECOND_NS}
    core.give(ContainerEnded(1, exit_code=0))
    core.give(ContainerEnded(2, signal=9))
    assert_interrupted(core.newest(1))
    assert_interrupted(core.newest(2))


def test_exit_after_the_agent_has_stopped_is_reported_at_the_next_boot():
    core = CoreHarness()
    core.run()
    core.give(ShutDownHost())
    core.state = core.replayed()
    core.give(Recover("boot2", (ContainerEnded(1, exit_code=0),)))
    assert_interrupted(core.newest())


def test_pending_kill_keeps_its_reason():
    core = CoreHarness()
    core.run()
    core.kill(grace_ns=600 * SECOND_NS)
    assert graces_of(core.give(ShutDownHost())) == {1: GRACE_NS}
    core.give(ContainerEnded(1))
    assert classify_end(core.newest()) is TaskEnd.CANCELLED


def test_launch_during_the_shutdown_is_dropped():
    [effect] = CoreHarness().give(AcceptLaunch(launch_of(), is_host_stopping=True))
    assert isinstance(effect, SendStatuses)
    assert effect.statuses[0].message == "the host is shutting down"
    assert classify_end(effect.statuses[0]) is TaskEnd.NOT_STARTED


@pytest.mark.parametrize("boot_id", ["boot1", "boot2"])
def test_clean_exit_that_the_supervisor_marked_is_no_success(boot_id):
    core = CoreHarness()
    core.run()
    core.give(Recover(boot_id, (ContainerEnded(1, exit_code=0, is_interrupted=True),)))
    assert_interrupted(core.newest())


@pytest.mark.parametrize(
    ("boot_id", "ended", "expected"),
    [
        ("boot2", ContainerEnded(1, signal=9), TaskEnd.INTERRUPTED),
        ("boot2", ContainerEnded(1, signal=15), TaskEnd.INTERRUPTED),
        ("boot2", ContainerEnded(1, signal=9, is_out_of_memory=True), TaskEnd.FAILED),
        ("boot2", ContainerEnded(1, signal=11), TaskEnd.FAILED),
        ("boot2", ContainerEnded(1, exit_code=0), TaskEnd.SUCCEEDED),
        ("boot1", ContainerEnded(1, signal=9), TaskEnd.FAILED),
    ],
)
def test_unmarked_exit_of_an_older_supervisor(boot_id, ended, expected):
    core = CoreHarness()
    core.run()
    core.give(Recover(boot_id, (ended,)))
    assert classify_end(core.newest()) is expected


def test_all_members_of_a_group_are_interrupted():
    core = CoreHarness()
    begin(core, LEADING, Group())
    core.give(ShutDownHost())
    for launch in (1, 2):
        core.give(ContainerEnded(launch))
        assert_interrupted(core.newest(launch))


def test_member_that_outlives_an_interrupted_member_is_not_cancelled():
    core = CoreHarness()
    begin(core, LEADING, Group())
    core.give(ContainerEnded(1, is_interrupted=True))
    core.give(ContainerEnded(2))
    assert_interrupted(core.newest(2))


def test_executor_outlasts_its_tasks_and_cannot_report_success():
    core = life_with_executor()
    core.give(AcceptLaunch(with_grace(launch_in(3), 60 * SECOND_NS)))
    for launch in (2, 3):
        say(core, TaskState.RUNNING, number=launch)
    assert graces_of(core.give(ShutDownHost()))[1] == 60 * SECOND_NS
    say(core, TaskState.FINISHED, sequence=2, number=2)
    core.give(ContainerEnded(1))
    for launch in (1, 2, 3):
        assert_interrupted(core.newest(launch))


def test_tasks_of_an_interrupted_executor_are_interrupted():
    core = life_with_executor()
    say(core, TaskState.RUNNING)
    core.give(Recover("boot1", (ContainerEnded(1, is_interrupted=True),)))
    core.give(PropagateExits())
    assert_interrupted(core.newest(2))
