"""Frameworks: bounds of what they may say and how many there may be."""

from dataclasses import replace

import pytest

from master.core.agents.registration import RegisterAgent
from master.core.decision_builder import Outcome
from master.core.effects import ContinueReconciliation, SendKill, SendUpdates
from master.core.frameworks import lifecycle
from master.core.frameworks.lifecycle import (
    FrameworkConnectionLost,
    SubscribeFramework,
    TeardownFramework,
)
from master.core.offers.offers import AcceptOffers
from master.core.settings import SECOND_NS, Settings
from master.core.tasks import lifecycle as tasks
from master.core.tasks.lifecycle import ReconcileTasks
from protocol.messages.framework import Subscribe, Subscribed
from protocol.messages.values import Label
from protocol.model.ids import FrameworkId
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused
from tests.unit.master.leader import (
    Leader,
    acceptance,
    description,
    offers_of,
    registration,
    subscription,
)

GOOD = subscription()


@pytest.mark.parametrize(
    ("subscribe", "reason"),
    [
        (replace(GOOD, roles=()), Reason.BAD_ROLE),
        (replace(GOOD, roles=("a b",)), Reason.BAD_ROLE),
        (replace(GOOD, roles=tuple(f"r{n}" for n in range(33))), Reason.TOO_MANY),
        (replace(GOOD, name="x" * 257), Reason.BAD_NAME),
        (replace(GOOD, hostname="a\nb"), Reason.BAD_NAME),
        (replace(GOOD, token="x" * 257), Reason.BAD_NAME),
        (replace(GOOD, failover_timeout_ns=-1), Reason.BAD_DURATION),
        (replace(GOOD, failover_timeout_ns=2**62), Reason.BAD_DURATION),
        (replace(GOOD, labels=(Label("", "x"),)), Reason.BAD_NAME),
        (replace(GOOD, labels=(Label("a", "x" * 5000),)), Reason.BAD_NAME),
        (replace(GOOD, labels=(Label("a", "b"),) * 65), Reason.TOO_MANY),
        (replace(GOOD, framework_id="fw-9"), Reason.UNKNOWN_FRAMEWORK),
    ],
)
def test_bad_subscription_is_refused(subscribe: Subscribe, reason: Reason) -> None:
    outcome = Leader().submit(SubscribeFramework(subscribe, "p", 1))
    assert isinstance(outcome, Refused)
    assert outcome.reason is reason
    assert outcome.text


def test_frameworks_are_bounded() -> None:
    leader = Leader.with_settings(Settings(frameworks_max=2))
    outcomes = [leader.submit(SubscribeFramework(GOOD, "p", link)) for link in range(3)]
    assert isinstance(outcomes[2], Refused)
    assert outcomes[2].reason is Reason.TOO_MANY


def test_reply_repeats_the_number_of_the_call() -> None:
    outcome = Leader().submit(SubscribeFramework(replace(GOOD, call=7), "p", 1))
    assert isinstance(outcome, Decision)
    assert isinstance(outcome.reply, Subscribed)
    assert (outcome.reply.call, outcome.reply.framework_id) == (7, "fw-1")


def test_frameworks_without_token_are_different() -> None:
    leader = Leader()
    for link in (1, 2):
        leader.submit(SubscribeFramework(GOOD, "p", link))
    assert list(leader.state.frameworks) == ["fw-1", "fw-2"]


def test_role_named_twice_counts_once() -> None:
    leader = Leader()
    leader.submit(SubscribeFramework(subscription("web", "web"), "p", 1))
    assert leader.state.frameworks[FrameworkId("fw-1")].roles == ("web",)


def test_removed_token_does_not_come_back() -> None:
    leader = Leader()
    call = subscription(token="once")
    leader.submit(SubscribeFramework(call, "p", 1))
    leader.submit(TeardownFramework(FrameworkId("fw-1")))
    outcome = leader.submit(SubscribeFramework(call, "p", 2))
    assert isinstance(outcome, Refused)
    assert outcome.reason is Reason.FRAMEWORK_REMOVED


def test_framework_without_failover_timeout_ends_with_its_link() -> None:
    leader = Leader()
    leader.advance(100 * SECOND_NS)
    leader.submit(SubscribeFramework(subscription(failover_timeout_ns=0), "p", 1))
    leader.submit(FrameworkConnectionLost(FrameworkId("fw-1"), 1))
    leader.advance(0)
    assert leader.state.frameworks[FrameworkId("fw-1")].is_removed


def test_end_of_an_unknown_link_means_nothing() -> None:
    leader = Leader()
    assert leader.submit(FrameworkConnectionLost(FrameworkId("fw-9"), 1)) == Decision()


def leader_with_tasks(count: int) -> Leader:
    leader = Leader()
    leader.submit(RegisterAgent(registration(resources="cpus:100;mem:100GiB"), "p", 1))
    leader.submit(SubscribeFramework(GOOD, "p", 2))
    leader.advance(SECOND_NS)
    launches = [description(f"t{number}") for number in range(count)]
    leader.submit(AcceptOffers(FrameworkId("fw-1"), acceptance(offers_of(leader)[0], *launches)))
    return leader


def answered(outcomes: list[Outcome]) -> list[list[str]]:
    """The tasks of each message with statuses."""
    return [
        [status.task_id for status in effect.statuses]
        for outcome in outcomes
        if isinstance(outcome, Decision)
        for effect in outcome.effects
        if isinstance(effect, SendUpdates)
    ]


def test_many_tasks_are_told_to_a_subscriber_by_portions(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tasks, "PAGE_BYTES_MAX", 1)
    monkeypatch.setattr(tasks, "PAGES_AT_ONCE", 3)
    leader = leader_with_tasks(7)
    outcome = leader.submit(SubscribeFramework(replace(GOOD, framework_id="fw-1"), "p", 3))
    assert isinstance(outcome, Decision)
    assert isinstance(outcome.reply, Subscribed)
    assert [status.task_id for status in outcome.reply.tasks] == ["t0"]
    outcomes = leader.advance(0)
    assert answered(outcomes) == [["t1"], ["t2"]]
    for rest in [["t3"], ["t4"], ["t5"]], [["t6"]]:
        last = outcomes[-1]
        assert isinstance(last, Decision)
        (more,) = [each for each in last.effects if isinstance(each, ContinueReconciliation)]
        asked = leader.submit(ReconcileTasks(FrameworkId("fw-1"), (), more.after))
        outcomes = [asked, *leader.advance(0)]
        assert answered(outcomes) == rest


def test_crowd_of_a_removed_framework_is_killed_by_portions(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(lifecycle, "KILL_BATCH_MAX", 2)
    leader = leader_with_tasks(5)
    leader.submit(TeardownFramework(FrameworkId("fw-1")))
    leader.advance(0)
    killed = [
        kill.task_id
        for outcome in leader.outcomes
        if isinstance(outcome, Decision)
        for effect in outcome.effects
        if isinstance(effect, SendKill)
        for kill in effect.kills
    ]
    assert killed == [f"t{number}" for number in range(5)]
