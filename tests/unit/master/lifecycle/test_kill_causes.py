"""The status of a killed task names the drain, window or booking that caused the kill."""

from dataclasses import replace

import pytest

from master.core.agents.drain import DrainAgent
from master.core.agents.maintenance import ScheduleWindow
from master.core.agents.registration import RegisterAgent
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.offers.offers import AcceptOffers
from master.core.reservations.bookings import SetBooking
from master.core.settings import SECOND_NS
from master.core.tasks.lifecycle import KillByOperator
from master.core.tasks.status_updates import UpdateStatuses
from protocol.messages.values import Booking, TaskState
from schedulers.ends import TaskEnd, classify_end
from schedulers.run.progress import describe_status
from tests.unit.master.leader import (
    Leader,
    acceptance,
    description,
    offers_of,
    registration,
    status,
    subscription,
)


@pytest.mark.parametrize(
    ("command", "shown"),
    [
        (DrainAgent("a1", "ops", is_forced=True), "agent a1 was drained by ops (signal 15)"),
        (
            ScheduleWindow("kernel", ("a1",), 0, 0, 0, "ops", is_forced=True),
            "agent a1 was drained for the maintenance window kernel (signal 15)",
        ),
        (
            SetBooking(Booking("sale", "shop", share_millionths=1_000_000, is_killing=True)),
            "its resources are needed for the booking sale of role shop (signal 15)",
        ),
        (KillByOperator("fw-1", "t1"), "signal 15"),
    ],
)
def test_run_shows_the_cause_of_a_kill(command, shown):
    leader = Leader()
    leader.submit(RegisterAgent(registration(), "p", 1))
    leader.submit(SubscribeFramework(subscription(), "p", 2))
    leader.advance(SECOND_NS)
    leader.submit(AcceptOffers("fw-1", acceptance(offers_of(leader)[0], description())))
    leader.submit(UpdateStatuses("a1", (status(),)))
    leader.submit(command)
    leader.advance(SECOND_NS)
    task = leader.state.tasks["fw-1/t1"]
    killed = status(state=TaskState.KILLED, sequence=2)
    killed = replace(killed, reason=task.kill.reason, message="signal 15")
    leader.submit(UpdateStatuses("a1", (killed,)))
    assert describe_status(task.status) == f": {shown}"
    is_users_act = isinstance(command, KillByOperator)
    assert classify_end(task.status) == (TaskEnd.CANCELLED if is_users_act else TaskEnd.INTERRUPTED)
