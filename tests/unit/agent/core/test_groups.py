"""Groups in the agent's core: begun whole, and ended as their tasks' fates are bound."""

from dataclasses import replace

import pytest

from agent.core.effects import DestroyContainer, KillContainer, StartContainer
from agent.core.kills import PropagateExits
from agent.core.recovery import Recover
from agent.core.tasks import AcceptLaunch, ContainerEnded, ContainerStarted, LaunchFailed
from protocol.messages.agent import Launch
from protocol.messages.values import Group, TaskReason, TaskState
from protocol.support.decision import Refused
from tests.unit.agent.core.harness import CoreHarness, launch_of

EXPENDABLE = Group(is_expendable=True)
LEADING = Group(is_leading=True)


def member(number: int, size: int = 3, flags: Group = EXPENDABLE, **changes: bool) -> Launch:
    """Return the launch of a group's task; launches of the group begin with 1."""
    launch = launch_of(number, f"t{number}")
    group = replace(flags, name="g", size=size, place=number - 1, **changes)
    return replace(launch, description=replace(launch.description, group=group))


def begin(life: CoreHarness, *flags: Group) -> None:
    """Let a group run."""
    for number, each in enumerate(flags, start=1):
        life.give(AcceptLaunch(member(number, len(flags), each)))
    for number in range(1, len(flags) + 1):
        life.give(ContainerStarted(number, 100 + number, 7))


def started(effects: object) -> list[int]:
    assert isinstance(effects, tuple)
    return sorted(each.launch.launch for each in effects if isinstance(each, StartContainer))


def killed(effects: object) -> list[int]:
    assert isinstance(effects, tuple)
    return sorted(each.launch for each in effects if isinstance(each, KillContainer))


def test_group_begins_with_its_last_task() -> None:
    life = CoreHarness()
    assert started(life.give(AcceptLaunch(member(2)))) == []
    assert started(life.give(AcceptLaunch(member(1)))) == []
    assert started(life.give(Recover("boot1"))) == []
    assert started(life.give(AcceptLaunch(member(3)))) == [1, 2, 3]
    assert started(life.give(Recover("boot1"))) == [1, 2, 3]


def test_group_is_over_before_it_began_when_one_is_killed() -> None:
    life = CoreHarness()
    life.give(AcceptLaunch(member(1)))
    life.give(AcceptLaunch(member(2)))
    assert killed(life.kill(2, "t2")) == []
    assert [life.newest(each).state for each in (1, 2)] == [TaskState.KILLED] * 2
    life.give(AcceptLaunch(member(3)))
    assert 3 not in life.state.tasks


def test_group_is_over_before_it_began_when_one_is_turned_away() -> None:
    life = CoreHarness()
    life.give(AcceptLaunch(member(1)))
    bad = member(2)
    life.give(AcceptLaunch(replace(bad, description=replace(bad.description, command=()))))
    newest = life.newest(1)
    assert (newest.state, newest.reason) == (TaskState.KILLED, TaskReason.GROUP_ENDED)
    assert newest.message == "task t2 of its group cannot run: the task has no command"


@pytest.mark.parametrize(
    ("flags", "exit_code", "also_ended"),
    [
        (Group(), 1, True),
        (Group(), 0, False),
        (EXPENDABLE, 1, False),
        (LEADING, 0, True),
        (LEADING, 1, True),
    ],
)
def test_end_of_one_is_that_of_all_as_it_is_bound(
    flags: Group, exit_code: int, also_ended: bool
) -> None:
    life = CoreHarness()
    begin(life, flags, Group(), EXPENDABLE)
    effects = life.give(ContainerEnded(1, exit_code=exit_code))
    assert killed(effects) == ([2, 3] if also_ended else [])
    assert isinstance(effects, tuple)
    assert DestroyContainer("f1", "t1", 1, (1, 2, 3)) in effects


def test_kill_of_one_is_that_of_all_unless_it_is_expendable() -> None:
    life = CoreHarness()
    begin(life, Group(), Group(), EXPENDABLE)
    assert killed(life.kill(3, "t3")) == [3]
    assert killed(life.kill(1, "t1")) == [1, 2]
    assert life.newest(2).reason is TaskReason.KILLED_BY_OPERATOR
    assert killed(life.give(ContainerEnded(1, signal=15))) == []


def test_task_that_cannot_start_takes_the_others_along() -> None:
    life = CoreHarness()
    for number in (1, 2, 3):
        life.give(AcceptLaunch(member(number, flags=Group())))
    assert killed(life.give(LaunchFailed(2, TaskReason.FETCH_FAILED, "gone"))) == [1, 3]


def test_ends_that_nobody_saw_are_shared_by_the_next_agent() -> None:
    life = CoreHarness()
    begin(life, Group(), Group(), Group())
    found = (ContainerEnded(1, exit_code=1), ContainerEnded(2, signal=9))
    life.give(Recover("boot1", (*found, ContainerStarted(3, 103, 7))))
    assert killed(life.give(PropagateExits())) == [3]
    assert killed(life.give(PropagateExits())) == []


def test_repetition_of_an_ended_launch_leaves_the_others_alone() -> None:
    life = CoreHarness()
    begin(life, EXPENDABLE, Group())
    life.give(ContainerEnded(1, exit_code=1))
    life.acknowledge(2)
    assert 1 not in life.state.tasks
    effects = life.give(AcceptLaunch(member(1, 2)))
    assert not isinstance(effects, Refused)
    assert killed(effects) == []
    assert life.newest(2).state is TaskState.RUNNING
