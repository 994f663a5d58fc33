"""A host that starts from a copy of an agent's work directory does not displace that agent."""

from dataclasses import replace

import pytest

from master.core.agents.registration import AgentConnectionLost, RegisterAgent
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.offers.offers import AcceptOffers
from master.core.settings import SECOND_NS
from master.core.tasks.status_updates import UpdateStatuses
from protocol.messages.values import TaskState
from protocol.model.reasons import Reason
from protocol.support.decision import Decision
from tests.unit.master.leader import (
    Leader,
    acceptance,
    description,
    offers_of,
    registration,
    status,
    subscription,
)

FIRST = replace(registration(), instance=1)
OTHER_HOST = {"boot_id": "other", "hostname": "b.example", "address": "b.example:7001"}
CLONE = replace(FIRST, instance=2, **OTHER_HOST)


def leader_with_task(first=FIRST):
    leader = Leader()
    leader.submit(RegisterAgent(first, "p", 1))
    leader.submit(SubscribeFramework(subscription(), "p", 9))
    leader.advance(SECOND_NS)
    leader.submit(AcceptOffers("fw-1", acceptance(offers_of(leader)[0], description())))
    leader.submit(UpdateStatuses("a1", (status(),)))
    return leader


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (FIRST, CLONE),
        (FIRST, replace(FIRST, instance=2)),
        (registration(), replace(registration(), **OTHER_HOST)),
    ],
    ids=["other host", "same boot id and hostname", "agents without instance numbers"],
)
def test_second_process_is_refused_while_the_first_is_connected(first, second):
    leader = leader_with_task(first)
    refused = leader.submit(RegisterAgent(second, "p", 2))
    assert refused.reason is Reason.AGENT_ID_IN_USE
    assert "a1.example" in refused.text
    assert leader.state.soft.agent_links == {"a1": 1}
    assert leader.state.tasks["fw-1/t1"].status.state is TaskState.RUNNING


def test_same_process_replaces_its_half_open_connection():
    leader = leader_with_task()
    leader.submit(RegisterAgent(replace(FIRST, tasks=(status(),), address="new:7001"), "p", 2))
    assert leader.state.soft.agent_links == {"a1": 2}


@pytest.mark.parametrize(
    "interrupt", [Leader.crash, lambda leader: leader.submit(AgentConnectionLost("a1", 1))]
)
def test_other_host_waits_for_the_agent_timeout(interrupt):
    leader = leader_with_task()
    interrupt(leader)
    assert leader.submit(RegisterAgent(CLONE, "p", 2)).reason is Reason.AGENT_ID_IN_USE
    leader.advance(11 * SECOND_NS)
    assert isinstance(leader.submit(RegisterAgent(CLONE, "p", 2)), Decision)


def test_rebooted_host_is_admitted_at_once():
    leader = leader_with_task()
    leader.submit(AgentConnectionLost("a1", 1))
    rebooted = replace(FIRST, instance=2, boot_id="next", address="a1.example:7002")
    assert isinstance(leader.submit(RegisterAgent(rebooted, "p", 2)), Decision)
