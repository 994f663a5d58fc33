"""The master delivers every status of an executor, and stores a framework's details."""

import random
from dataclasses import replace

import pytest

from agent.core.executors import PENDING_MAX as AGENT_WINDOW
from master.core.agents.registration import RegisterAgent
from master.core.effects import SendAcknowledge
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.offers.offers import AcceptOffers
from master.core.settings import SECOND_NS
from master.core.tasks.status_updates import AcknowledgeUpdates, UpdateStatuses
from protocol.messages.framework import Acknowledgement
from protocol.messages.values import Execution, Label, TaskDescription, TaskState
from protocol.model.ids import task_key
from protocol.resources import parse_resources
from tests.unit.master.leader import (
    Leader,
    acceptance,
    offers_of,
    registration,
    status,
    subscription,
)

KEY = task_key("fw-1", "t1")


def leader_with_executor(**details):
    """Return a leader with the task t1 in an executor. Neither names both cpus and mem."""
    leader = Leader()
    leader.submit(RegisterAgent(registration(), "p", 1))
    leader.submit(SubscribeFramework(replace(subscription(), **details), "p", 2))
    leader.advance(SECOND_NS)
    executor = TaskDescription("e", command=("run",), execution=Execution(is_executor=True))
    cpus = parse_resources("cpus:1")
    task = TaskDescription("t1", resources=cpus, execution=Execution(executor="e"))
    leader.submit(AcceptOffers("fw-1", acceptance(offers_of(leader)[0], executor, task)))
    return leader


def report(sequence, state=TaskState.RUNNING):
    reported = status("t1", state, sequence, 2)
    return replace(reported, data=b"%d" % sequence, labels=(Label("step", str(sequence)),))


def acknowledged_by(decision):
    effects = (each for each in decision.effects if isinstance(each, SendAcknowledge))
    return max((ack.sequence for each in effects for ack in each.acknowledgements), default=0)


@pytest.mark.parametrize("seed", range(3))
def test_no_status_is_lost_with_a_slow_scheduler_and_lost_messages(seed):
    leader, rng = leader_with_executor(opaque=b"raises the log to version 2"), random.Random(seed)
    task, acknowledged, received = leader.state.tasks[KEY], 0, []
    for _ in range(1000):
        window = range(acknowledged + 1, min(acknowledged + AGENT_WINDOW, 50) + 1)
        arrived = tuple(report(sequence) for sequence in window if rng.random() < 0.8)
        decision = leader.submit(UpdateStatuses("a1", arrived))
        acknowledged = max(acknowledged, acknowledged_by(decision))
        if task.pending and rng.random() < 0.3:
            received.append(task.pending[0].data)
            done = Acknowledgement("t1", 2, task.pending[0].sequence)
            decision = leader.submit(AcknowledgeUpdates("fw-1", (done,)))
            acknowledged = max(acknowledged, acknowledged_by(decision))
        if len(received) == 50:
            break
    assert received == [b"%d" % sequence for sequence in range(1, 51)]


def test_withheld_acknowledgement_follows_that_of_the_scheduler():
    leader = leader_with_executor()
    statuses = tuple(map(report, range(1, 9)))
    assert acknowledged_by(leader.submit(UpdateStatuses("a1", statuses))) == 4
    caught_up = AcknowledgeUpdates("fw-1", (Acknowledgement("t1", 2, 4),))
    assert acknowledged_by(leader.submit(caught_up)) == 8


def test_registration_does_not_skip_the_statuses_that_the_agent_still_has():
    leader = leader_with_executor()
    register = replace(registration(), tasks=(report(3, TaskState.FINISHED),))
    leader.submit(RegisterAgent(register, "p", 1))
    assert not leader.state.tasks[KEY].pending


def test_listed_status_keeps_the_labels_but_not_the_data():
    leader = leader_with_executor(capabilities=("GPU_RESOURCES",))
    leader.submit(UpdateStatuses("a1", (report(1),)))
    listed = leader.state.tasks[KEY].status
    assert (listed.data, listed.labels) == (b"", (Label("step", "1"),))


def test_status_does_not_raise_the_version_of_the_log():
    leader = leader_with_executor()
    leader.submit(UpdateStatuses("a1", (report(1),)))
    assert (leader.state.version, leader.state.tasks[KEY].pending[0].data) == (1, b"")


def test_new_subscription_replaces_the_details_of_a_framework():
    leader = leader_with_executor(web_url="http://old", capabilities=("A",), opaque=b"old")
    again = replace(subscription(), framework_id="fw-1", web_url="HTTPS://new", opaque=b"new")
    leader.submit(SubscribeFramework(again, "p", 3))
    stored = leader.state.frameworks["fw-1"]
    assert (stored.web_url, stored.capabilities, stored.opaque) == ("HTTPS://new", (), b"new")


@pytest.mark.parametrize(
    ("details", "text"),
    [
        ({"web_url": "javascript:alert(1)"}, "begin with http://"),
        ({"opaque": bytes(65537)}, "at most 65536"),
        ({"capabilities": ("a\n",)}, "non-printable"),
    ],
)
def test_invalid_details_of_a_framework_are_refused(details, text):
    refused = Leader().submit(SubscribeFramework(replace(subscription(), **details), "p", 2))
    assert text in refused.text
