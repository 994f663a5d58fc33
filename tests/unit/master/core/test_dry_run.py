"""What operators are told before they do it."""

from dataclasses import replace

from master.core.agents.registration import RegisterAgent
from master.core.allocation.demand import RequestResources
from master.core.allocation.policies import SetPolicy
from master.core.decision_builder import OperatorReply
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.machine import Command
from master.core.offers.offers import AcceptOffers
from master.core.roles.quotas import SetQuota
from master.core.roles.weights import SetWeight
from master.core.settings import SECOND_NS
from master.core.snapshot import digest
from protocol.messages.framework import Request, Want
from protocol.messages.values import Quantity
from protocol.model.ids import FrameworkId
from tests.unit.master.leader import (
    Leader,
    acceptance,
    description,
    offers_of,
    registration,
    subscription,
)


def plan(leader: Leader, command: Command) -> str:
    before = digest(leader.state)
    outcome = leader.machine.dry_run(leader.state, command)
    assert isinstance(outcome, OperatorReply)
    assert digest(leader.state) == before
    return outcome.text


def test_quota_that_promises_what_is_lent_says_how_many_offers_go() -> None:
    leader = Leader()
    leader.submit(RegisterAgent(registration("a1", "cpus:4;mem:8GiB"), "p", 1))
    leader.submit(SubscribeFramework(subscription(), "p", 2))
    leader.advance(SECOND_NS)
    assert len(leader.state.soft.offers) == 1
    promise = SetQuota("ops", {"cpus": 4000}, {})
    assert plan(leader, promise) == "changed; 1 offer rescinded"
    assert len(leader.state.soft.offers) == 1  # nothing was done
    leader.submit(promise)
    assert plan(leader, promise) == "unchanged"


def crowded() -> Leader:
    """A machine full of preemptible tasks of `batch`, and `prod` that waits for two."""
    leader = Leader()
    leader.submit(RegisterAgent(registration("a1", "cpus:4;mem:8GiB"), "p", 1))
    leader.submit(SubscribeFramework(subscription("batch"), "p", 2))
    leader.advance(SECOND_NS)
    tasks = (replace(description(f"t{each}"), is_preemptible=True) for each in range(4))
    leader.submit(AcceptOffers(FrameworkId("fw-1"), acceptance(offers_of(leader)[0], *tasks)))
    leader.submit(SubscribeFramework(subscription("prod"), "p", 3))
    want = Want((Quantity("cpus", 1000), Quantity("mem", 1 << 30)), 4)
    leader.submit(RequestResources(FrameworkId("fw-2"), Request(1, "prod", (want,))))
    return leader


def test_policy_that_reclaims_names_all_tasks_that_would_go() -> None:
    leader = crowded()
    told = "changed; no offer rescinded; 2 tasks preempted within 10 s: "
    assert plan(leader, SetPolicy("prod", {}, reclaims=True)) == f"{told}fw-1/t3, fw-1/t2"
    assert plan(leader, SetPolicy("prod", {"cpus": 1000})) == "changed; no offer rescinded"


def test_weight_names_only_tasks_that_would_stay_without_it() -> None:
    leader = crowded()
    leader.submit(SetPolicy("prod", {}, reclaims=True))
    told = "changed; no offer rescinded; 1 task preempted within 10 s: fw-1/t1"
    assert plan(leader, SetWeight("prod", 3000)) == told
