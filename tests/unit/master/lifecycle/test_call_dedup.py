"""Calls that a scheduler makes again, as long as the leader remembers them."""

from master.core.agents.registration import RegisterAgent
from master.core.frameworks.call_dedup import MADE_MAX, CallMade
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.offers.offers import DeclineOffers
from master.core.settings import SECOND_NS
from protocol.messages.framework import Decline
from protocol.model.ids import FrameworkId
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused
from tests.unit.master.leader import Leader, offers_of, registration, subscription

F1 = FrameworkId("fw-1")


def declined(number: int) -> tuple[Leader, DeclineOffers]:
    """A leader who has just taken an offer back, and the call that gave it."""
    leader = Leader()
    leader.submit(RegisterAgent(registration("a1", "cpus:4;mem:8GiB"), "p", 1))
    leader.submit(SubscribeFramework(subscription(), "p", 2))
    leader.advance(SECOND_NS)
    call = DeclineOffers(F1, Decline(number, (offers_of(leader)[0],)))
    assert isinstance(leader.submit(call), Decision)
    return leader, call


def test_newest_calls_of_a_framework_are_remembered_and_no_more() -> None:
    leader, call = declined(7)
    for number in range(1, MADE_MAX):
        leader.machine.apply_soft(leader.state, CallMade(F1, 7 + number, f"o{number}"))
    assert isinstance(leader.submit(call), Decision)
    leader.machine.apply_soft(leader.state, CallMade(F1, 1000, "o1000"))
    outcome = leader.submit(call)
    assert isinstance(outcome, Refused)
    assert outcome.reason is Reason.UNKNOWN_OFFER
    assert len(leader.state.soft.made[F1]) == MADE_MAX


def test_another_subscription_begins_anew() -> None:
    leader, call = declined(7)
    leader.submit(SubscribeFramework(subscription(framework_id=F1), "p", 3))
    assert isinstance(leader.submit(call), Refused)
    assert not leader.state.soft.made


def test_calls_without_a_number_are_not_told_apart() -> None:
    leader, call = declined(0)
    assert isinstance(leader.submit(call), Refused)
