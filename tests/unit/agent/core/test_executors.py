"""Executors in the agent's core: handed what they lack, believed once, ended when they fail."""

from dataclasses import replace

from agent.core.deadlines import due
from agent.core.effects import Effect, KillContainer, ResizeExecutor, SendToExecutor
from agent.core.executors import (
    OVERDUE_NS,
    PENDING_MAX,
    SUBSCRIBE_TIMEOUT_NS,
    ExecutorConnected,
    ExecutorDisconnected,
    ExecutorReported,
)
from agent.core.kills import AcceptKill, PropagateExits
from agent.core.recovery import Recover
from agent.core.status_updates import TakeOver, Tick
from agent.core.tasks import AcceptLaunch, ContainerEnded, ContainerStarted
from protocol.messages.agent import Kill, Launch
from protocol.messages.executor import (
    ExecutorAcknowledge,
    ExecutorMessage,
    ExecutorStatus,
    LaunchInExecutor,
)
from protocol.messages.values import Execution, TaskDescription, TaskReason, TaskState
from protocol.support.decision import Refused
from tests.unit.agent.core.harness import GRACE_NS, CoreHarness, launch_of


def launch_in(number: int) -> Launch:
    description = TaskDescription(f"t{number}", execution=Execution(executor="t1"))
    return Launch(number, "f1", "web", description)


def life_with_executor(*, tasks: int = 1) -> CoreHarness:
    """Return a life in which an executor runs as launch 1, has subscribed, and has tasks."""
    life = CoreHarness()
    launch = launch_of(1, "t1")
    execution = Execution(is_executor=True)
    description = replace(launch.description, execution=execution)
    life.give(AcceptLaunch(replace(launch, description=description)))
    life.give(ContainerStarted(1, 101, 7))
    life.give(ExecutorConnected(1, ()))
    for number in range(2, 2 + tasks):
        life.give(AcceptLaunch(launch_in(number)))
    return life


def say(
    life: CoreHarness, state: TaskState, sequence: int = 1, number: int = 2
) -> tuple[Effect, ...] | Refused:
    return life.give(ExecutorReported(1, ExecutorStatus(number, sequence, state, "said")))


def told(effects: object) -> list[ExecutorMessage]:
    assert isinstance(effects, tuple)
    return [each.message for each in effects if isinstance(each, SendToExecutor)]


def test_task_is_handed_to_its_executor_which_grows() -> None:
    life = life_with_executor(tasks=0)
    effects = life.give(AcceptLaunch(launch_in(2)))
    assert told(effects) == [LaunchInExecutor(2, launch_in(2).description)]
    assert isinstance(effects, tuple)
    assert ResizeExecutor(1) in effects


def test_task_without_its_executor_is_turned_away() -> None:
    life = CoreHarness()
    life.run()
    life.give(AcceptLaunch(launch_in(2)))
    assert 2 not in life.state.tasks


def test_status_is_noted_once_and_acknowledged_each_time() -> None:
    life = life_with_executor()
    acknowledged = [ExecutorAcknowledge(2, 1)]
    assert told(say(life, TaskState.RUNNING)) == acknowledged
    newest = life.newest(2)
    assert (newest.state, newest.pid, newest.message) == (TaskState.RUNNING, 101, "said")
    assert told(say(life, TaskState.RUNNING)) == acknowledged
    assert life.newest(2) == newest
    say(life, TaskState.FINISHED, 2)
    assert life.newest(2).state is TaskState.FINISHED


def test_executor_that_subscribes_again_is_given_what_it_lacks() -> None:
    life = life_with_executor(tasks=3)
    say(life, TaskState.RUNNING, number=3)
    life.give(ExecutorDisconnected(1))
    life.kill(4, "t4")
    effects = life.give(ExecutorConnected(1, (3,)))
    assert told(effects) == [LaunchInExecutor(2, launch_in(2).description)]
    assert life.newest(4).state is TaskState.KILLED


def test_task_that_its_executor_forgot_has_failed() -> None:
    life = life_with_executor()
    say(life, TaskState.RUNNING)
    life.give(ExecutorConnected(1, ()))
    assert life.newest(2).state is TaskState.FAILED


def test_tasks_end_with_their_executor() -> None:
    life = life_with_executor(tasks=2)
    say(life, TaskState.RUNNING)
    life.give(ContainerEnded(1, exit_code=1))
    for number in (2, 3):
        newest = life.newest(number)
        assert (newest.state, newest.reason) == (TaskState.FAILED, TaskReason.EXECUTOR_ENDED)


def test_tasks_end_with_an_executor_whose_end_nobody_saw() -> None:
    life = life_with_executor()
    say(life, TaskState.RUNNING)
    life.give(Recover("boot1", (ContainerEnded(1, signal=9),)))
    assert life.newest(2).state is TaskState.RUNNING
    life.give(PropagateExits())
    assert life.newest(2).reason is TaskReason.EXECUTOR_ENDED


def test_executor_that_keeps_a_killed_task_is_ended() -> None:
    life = life_with_executor(tasks=2)
    say(life, TaskState.RUNNING)
    life.kill(2, "t2")
    life.now_ns += GRACE_NS + OVERDUE_NS
    effects = life.give(Tick())
    assert isinstance(effects, tuple)
    assert KillContainer(1, 1) in effects
    newest = life.newest(1)
    assert newest.reason is TaskReason.EXECUTOR_SILENT
    assert newest.message == "did not kill task t2 within the grace period"


def test_executor_that_stays_away_is_ended_also_by_the_next_agent() -> None:
    life = life_with_executor(tasks=0)
    life.acknowledge(1)
    assert due(life.state) is None
    life.state = life.replayed()
    life.checkpoint.drop_soft(life.state)
    life.give(TakeOver())
    life.give(Tick())
    assert due(life.state) == life.now_ns + SUBSCRIBE_TIMEOUT_NS
    life.now_ns += SUBSCRIBE_TIMEOUT_NS
    life.give(Tick())
    assert life.newest(1).reason is TaskReason.EXECUTOR_SILENT


def kill_for_framework(life, number):
    kill = Kill("f1", f"t{number}", number, GRACE_NS, TaskReason.KILLED_BY_FRAMEWORK)
    life.give(AcceptKill(kill))
    life.now_ns += GRACE_NS + OVERDUE_NS
    life.give(Tick())


def test_ignored_kill_of_the_framework_is_enforced_once_no_other_task_is_left():
    life = life_with_executor(tasks=2)
    say(life, TaskState.RUNNING)
    kill_for_framework(life, 2)
    assert [life.newest(n).state for n in (1, 2)] == [TaskState.RUNNING, TaskState.KILLING]
    assert due(life.state) > life.now_ns
    say(life, TaskState.FINISHED, number=3)
    life.give(Tick())
    assert life.newest(1).reason is TaskReason.EXECUTOR_SILENT


def test_ignored_kill_of_a_preemptible_task_is_enforced_at_once():
    life = life_with_executor()
    launch = launch_in(3)
    preemptible = replace(launch.description, is_preemptible=True)
    life.give(AcceptLaunch(replace(launch, description=preemptible)))
    say(life, TaskState.RUNNING, number=3)
    kill_for_framework(life, 3)
    assert life.newest(1).reason is TaskReason.EXECUTOR_SILENT


def test_status_waits_without_an_acknowledgement_while_the_master_is_behind():
    life = life_with_executor()
    for sequence in range(1, PENDING_MAX + 1):
        say(life, TaskState.RUNNING, sequence)
    assert say(life, TaskState.FINISHED, PENDING_MAX + 1).reason.name == "BACKLOGGED"
    assert told(say(life, TaskState.RUNNING, PENDING_MAX)) == [ExecutorAcknowledge(2, PENDING_MAX)]
    life.acknowledge(1, 2, "t2")
    say(life, TaskState.FINISHED, PENDING_MAX + 1)
    assert life.newest(2).state is TaskState.FINISHED


def test_data_is_not_repeated_in_the_statuses_of_the_agent():
    life = life_with_executor()
    life.give(ExecutorReported(1, ExecutorStatus(2, 1, TaskState.RUNNING, data=b"result")))
    life.kill(2, "t2")
    assert [each.data for each in life.replayed().tasks[2].pending] == [b"result", b""]
