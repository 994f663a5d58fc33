"""Accepts and status reports with many tasks: shared checks and shared retry timers."""

from dataclasses import replace

import pytest

from master.core.agents.registration import RegisterAgent
from master.core.effects import SendLaunch, SendUpdates
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.offers.offers import AcceptOffers
from master.core.settings import SECOND_NS
from master.core.tasks.retry_batches import TASKS_MAX
from master.core.tasks.status_updates import AcknowledgeUpdates, UpdateStatuses
from master.core.timers import TimerKind
from protocol.messages import values
from protocol.messages.framework import Acknowledgement
from protocol.messages.values import Container, Isolation, TaskDescription, TaskState
from protocol.model.description_size import estimate_description_bytes
from protocol.model.ids import AgentId, FrameworkId
from protocol.model.reasons import Reason
from protocol.resources import Resources, parse_resources
from tests.unit.master.leader import (
    Leader,
    acceptance,
    offers_of,
    registration,
    status,
    subscription,
)

F1, A1 = FrameworkId("fw-1"), AgentId("a1")
TASK = TaskDescription("t", command=("run",), resources=parse_resources("cpus:0.01;mem:1MiB"))
NUMBERS = range(1, TASKS_MAX + 3)


@pytest.fixture
def leader():
    leader = Leader()
    register = replace(registration(), isolation=("allows:user:web",))
    leader.submit(RegisterAgent(register, "p", 1))
    leader.submit(SubscribeFramework(subscription(), "p", 2))
    leader.advance(SECOND_NS)
    return leader


def accept(leader, *tasks):
    return leader.submit(AcceptOffers(F1, acceptance(offers_of(leader)[0], *tasks)))


def launch_all(leader):
    accept(leader, *(replace(TASK, task_id=f"t{number}") for number in NUMBERS))


def report(leader, numbers, state=TaskState.RUNNING, sequence=1):
    statuses = tuple(status(f"t{number}", state, sequence, number) for number in numbers)
    leader.submit(UpdateStatuses(A1, statuses))


def resent(leader, seconds):
    """Advance the time. Return the launch numbers of the resent launches and updates."""
    effects = [each for tick in leader.advance(seconds * SECOND_NS) for each in tick.effects]
    launches = [task for each in effects if type(each) is SendLaunch for task in each.launches]
    updates = [task for each in effects if type(each) is SendUpdates for task in each.statuses]
    return sorted(each.launch for each in launches), sorted(each.launch for each in updates)


def test_only_unanswered_launches_of_a_batch_are_resent(leader):
    launch_all(leader)
    report(leader, NUMBERS[1:-1])
    assert resent(leader, 4) == ([], [])
    assert resent(leader, 1)[0] == [1, NUMBERS[-1]]
    report(leader, [1])
    assert resent(leader, 5)[0] == [NUMBERS[-1]]


def test_only_unacknowledged_updates_of_a_batch_are_resent(leader):
    launch_all(leader)
    report(leader, NUMBERS)
    acknowledgements = tuple(Acknowledgement(f"t{each}", each, 1) for each in NUMBERS[1:-1])
    leader.submit(AcknowledgeUpdates(F1, acknowledgements))
    assert resent(leader, 9) == ([], [])
    assert resent(leader, 1) == resent(leader, 10) == ([], [1, NUMBERS[-1]])


def test_a_newer_update_postpones_the_retry(leader):
    launch_all(leader)
    report(leader, NUMBERS)
    leader.advance(9 * SECOND_NS)
    report(leader, [1], TaskState.FINISHED, 2)
    assert resent(leader, 1) == ([], list(NUMBERS[1:]))
    assert resent(leader, 9) == ([], [1, 1])


def test_answered_tasks_never_get_their_own_timers(leader):
    launch_all(leader)
    report(leader, NUMBERS)
    kinds = [kind for kind, _ in leader.state.soft.alarms.wanted]
    assert TimerKind.LAUNCH_RETRY not in kinds
    assert TimerKind.UPDATE_RETRY not in kinds
    assert (kinds.count(TimerKind.LAUNCH_BATCH), kinds.count(TimerKind.UPDATE_BATCH)) == (2, 2)


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"resources": Resources({"cpus": -1})}, Reason.BAD_RESOURCES),
        ({"user": "root"}, Reason.NOT_PERMITTED),
        ({"container": Container(isolation=Isolation(is_unfiltered=True))}, Reason.NOT_PERMITTED),
    ],
)
def test_a_task_that_differs_from_the_previous_one_is_checked(leader, change, reason):
    assert accept(leader, TASK, replace(TASK, task_id="other", **change)).reason is reason


def test_the_size_estimate_does_not_change():
    description = TaskDescription(
        task_id="t",
        name="né",
        command=("run", "--fast"),
        resources=parse_resources("cpus:1;ports:[1-2,5-6];cards:{a,bc}"),
        environment=(values.Variable("A", "ü"),),
        volumes=(values.Mount("v", "data"),),
        container=Container(isolation=Isolation(capabilities=("NET_ADMIN",)), secrets=("key",)),
        execution=values.Execution(executor="e", data=b"12"),
    )
    assert (estimate_description_bytes(TASK), estimate_description_bytes(description)) == (420, 628)
