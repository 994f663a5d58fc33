"""Filters: what frameworks may say of the offers that they can use."""

import pytest

from master.core.allocation.demand import RequestResources
from master.core.frameworks.filters import PATTERNS_MAX
from master.core.frameworks.lifecycle import SubscribeFramework
from protocol.messages.framework import OfferFilter, Request, Want
from protocol.messages.values import Constraint, Quantity
from protocol.model.ids import FrameworkId
from protocol.model.reasons import Reason
from protocol.support.decision import Refused
from tests.unit.master.leader import Leader, subscription


@pytest.mark.parametrize(
    ("pattern", "count", "refused"),
    [
        ("(a", 1, Refused(Reason.BAD_NAME, "pattern '(a' for rack: missing ): (a")),
        ("a" * 300, 1, Refused(Reason.BAD_NAME, "has 300 characters, at most 256 are allowed")),
        ("(a", PATTERNS_MAX + 1, Refused(Reason.TOO_MANY, "16 are allowed")),
    ],
)
def test_bad_pattern_is_refused_wherever_it_is_said(
    pattern: str, count: int, refused: Refused
) -> None:
    constraints = (Constraint("rack", pattern=pattern),)
    leader = Leader()
    filters = (OfferFilter(constraints=constraints),) * count
    outcomes = [leader.submit(SubscribeFramework(subscription(filters=filters), "p", 1))]
    leader.submit(SubscribeFramework(subscription(), "p", 1))
    amounts = (Quantity("cpus", 1000), Quantity("mem", 1 << 30))
    wants = (Want(amounts, 1, constraints),) * count
    outcomes.append(leader.submit(RequestResources(FrameworkId("fw-1"), Request(1, "web", wants))))
    for outcome in outcomes:
        assert isinstance(outcome, Refused)
        assert outcome.reason is refused.reason
        assert refused.text in outcome.text
