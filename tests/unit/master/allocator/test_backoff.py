"""Pauses of frameworks that waste offers, where they end with the framework."""

from master.core.allocation.demand_state import BackOffCleared, BackOffSet
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.leader_state import FrameworkDetached
from master.core.records import BackOff
from protocol.model.ids import FrameworkId
from tests.unit.master.leader import Leader, subscription

F1 = FrameworkId("fw-1")


def test_pause_that_ends_with_its_framework_is_not_kept() -> None:
    """What is due together is decided together, and each on what was before."""
    leader = Leader()
    leader.submit(SubscribeFramework(subscription(), "p", 2))
    for soft in (
        BackOffSet(F1, "web", BackOff(rounds=4)),
        FrameworkDetached(F1),
        BackOffSet(F1, "web", BackOff(rounds=5)),
        BackOffCleared(F1, "web"),
    ):
        leader.machine.apply_soft(leader.state, soft)
        assert (F1 in leader.state.soft.back_offs) is (F1 in leader.state.soft.framework_links)
    assert not leader.state.soft.back_offs
