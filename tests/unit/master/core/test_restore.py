"""After a restore, the leader sends no number that a scheduler or an agent has already seen."""

from dataclasses import replace

from master.core.agents.registration import AgentConnectionLost, RegisterAgent
from master.core.effects import SendResize, SendUpdates
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.leadership import TakeOver
from master.core.offers.offers import AcceptOffers
from master.core.reservations.reserve import ReserveByOperator
from master.core.settings import SECOND_NS
from master.core.tasks.resizes import ResizeTask
from master.core.tasks.status_updates import AcknowledgeUpdates, UpdateStatuses
from protocol.messages.framework import Acknowledgement, Reserve
from protocol.messages.values import TaskState
from protocol.resources import parse_resources
from tests.unit.master.leader import (
    Leader,
    acceptance,
    description,
    offers_of,
    registration,
    status,
    subscription,
)

RESTORE_TERM = 1_800_000_000_000  # A restored log's first term is the time in milliseconds.
FINISHED = status(state=TaskState.FINISHED, sequence=9)


def connect(leader, *statuses):
    leader.submit(SubscribeFramework(subscription(token="token"), "p", 1))
    agent = replace(registration("a1", "cpus:4;mem:8GiB", *statuses), can_resize=True)
    leader.submit(RegisterAgent(agent, "p", 2))


def running_leader():
    leader = Leader()
    leader.submit(TakeOver(2, "m1:7000", "original"))
    connect(leader)
    leader.advance(SECOND_NS)
    leader.submit(AcceptOffers("fw-1", acceptance(offers_of(leader)[0], description())))
    leader.submit(UpdateStatuses("a1", (status(),)))
    acknowledge(leader, updates_of(leader)[-1])
    return leader


def restore(backup, term=RESTORE_TERM):
    leader = Leader(log=[])
    leader.log, leader.term = list(backup), term
    leader.state = leader.replay()
    leader.submit(TakeOver(term, "m1:7000", f"restored-{term}"))
    return leader


def sent(leader, kind):
    effects = (each for outcome in leader.outcomes for each in getattr(outcome, "effects", ()))
    return [each for each in effects if isinstance(each, kind)]


def updates_of(leader):
    return [each for effect in sent(leader, SendUpdates) for each in effect.statuses]


def resizes_of(leader):
    return [each for effect in sent(leader, SendResize) for each in effect.resizes]


def acknowledge(leader, update):
    ack = Acknowledgement(update.task_id, update.launch, update.sequence)
    leader.submit(AcknowledgeUpdates("fw-1", (ack,)))


def test_terminal_update_is_numbered_after_the_lost_updates():
    lost = running_leader()
    backup = list(lost.log)
    lost.submit(AgentConnectionLost("a1", 2))
    lost.advance(20 * SECOND_NS)
    connect(lost, status())
    seen = updates_of(lost)[-1]
    assert (seen.state, seen.sequence) == (TaskState.RUNNING, 3)

    leader = restore(backup)
    connect(leader, FINISHED)
    (end,) = updates_of(leader)
    assert end.state is TaskState.FINISHED
    assert end.sequence > seen.sequence

    acknowledge(leader, seen)  # A late acknowledgement of a lost update has no effect.
    leader.crash()
    connect(leader)
    leader.advance(SECOND_NS)
    assert updates_of(leader) == [end, end]
    acknowledge(leader, end)
    assert not leader.state.tasks


def test_second_restore_of_one_backup_continues_after_the_first():
    backup = running_leader().log
    sequences = []
    for term in (RESTORE_TERM, RESTORE_TERM + 5000):
        leader = restore(backup, term)
        connect(leader, FINISHED)
        sequences.append(updates_of(leader)[-1].sequence)
    assert sequences[0] < sequences[1]


def test_task_launched_after_a_restore_counts_from_one():
    leader = restore(running_leader().log)
    connect(leader, status())
    leader.advance(SECOND_NS)
    leader.submit(AcceptOffers("fw-1", acceptance(offers_of(leader)[0], description("t2"))))
    launch = leader.state.tasks["fw-1/t2"].launch
    leader.submit(UpdateStatuses("a1", (status("t2", launch=launch),)))
    assert updates_of(leader)[-1].sequence == 1


def test_lost_resize_is_undone_and_its_number_is_not_reused():
    leader = restore(running_leader().log)
    resized = replace(status(sequence=2), resize=1)
    connect(leader, resized)
    (undo,) = resizes_of(leader)
    assert undo.number > resized.resize
    assert undo.resources == description().resources

    task = leader.state.tasks["fw-1/t1"]
    leader.submit(UpdateStatuses("a1", (resized,)))
    assert task.resize is not None
    undone = replace(status(sequence=3), resize=undo.number)
    connect(leader, undone)
    assert task.resize is None

    connect(leader, undone)
    leader.submit(ResizeTask("fw-1", "t1", parse_resources("cpus:2")))
    assert [each.number for each in resizes_of(leader)] == [undo.number, undo.number + 1]


def test_generated_reservation_name_is_not_reused():
    def reserve(leader):
        request = Reserve(role="web", resources=parse_resources("cpus:1"))
        leader.submit(ReserveByOperator("a1", request, "p"))
        (name,) = leader.state.agents["a1"].reservations
        return name

    lost = running_leader()
    leader = restore(lost.log)
    connect(leader, status())
    assert reserve(leader) != reserve(lost)
