"""Who uses more than it may is ended at once, and hears why."""

from agent.core.effects import KillContainer
from agent.core.kills import NO_GRACE_NS, LimitExceeded
from agent.core.tasks import ContainerEnded
from protocol.messages.values import TaskReason, TaskState
from tests.unit.agent.core.harness import CoreHarness
from tests.unit.agent.core.test_deadlines import kills

TEXT = "the task had 9 MiB on disk, more than its 5 MiB"


def test_task_over_its_limit_fails_with_the_reason_also_after_a_restart() -> None:
    life = CoreHarness()
    life.run()
    effects = life.give(LimitExceeded(1, TaskReason.DISK_LIMIT, TEXT))
    assert kills(effects) == [KillContainer(1, NO_GRACE_NS)]
    life.state = life.replayed()
    life.give(ContainerEnded(1, signal=9, message="killed by SIGKILL"))
    newest = life.newest()
    assert (newest.state, newest.reason) == (TaskState.FAILED, TaskReason.DISK_LIMIT)
    assert newest.message == f"{TEXT}; killed by SIGKILL"


def test_task_that_is_over_its_limit_again_is_not_killed_twice() -> None:
    life = CoreHarness()
    life.run()
    life.give(LimitExceeded(1, TaskReason.DISK_LIMIT, TEXT))
    assert kills(life.give(LimitExceeded(1, TaskReason.DISK_LIMIT, "more"))) == []
