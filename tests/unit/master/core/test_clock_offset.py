"""Windows and bookings follow the leader's wall clock when the log's time differs from it."""

import pytest

from master.core.agents.maintenance import ScheduleWindow
from master.core.agents.registration import RegisterAgent
from master.core.reservations.bookings import SetBooking
from master.core.reservations.reserve import ReserveByOperator
from master.core.reservations.view import view_bookings, view_reservations
from master.core.settings import DAY_NS, SECOND_NS
from master.state_machine import MasterStateMachine
from protocol.messages.framework import Reserve
from protocol.messages.values import Booking
from protocol.resources import parse_resources
from tests.unit.master.leader import Leader, registration

MINUTE_NS = 60 * SECOND_NS
HOUR_NS = 60 * MINUTE_NS
MIDNIGHT_NS = 20_000 * DAY_NS
OFFSETS = pytest.mark.parametrize("offset_ns", [3 * HOUR_NS, -3 * HOUR_NS])


class Cluster:
    """A leader with one agent. Its wall clock starts at midnight, `offset_ns` behind the log."""

    def __init__(self, offset_ns):
        self.offset_ns = offset_ns
        self.leader = Leader(now_ns=MIDNIGHT_NS + offset_ns)
        self.leader.machine = MasterStateMachine(wall_ns=self.wall_ns)
        self.leader.submit(RegisterAgent(registration(), "p", 1))

    def wall_ns(self):
        return self.leader.now_ns - self.offset_ns

    @property
    def agent(self):
        return self.leader.state.agents["a1"]

    def schedule(self, start_ns, end_ns):
        self.leader.submit(ScheduleWindow("w", ("a1",), start_ns, end_ns, 0, "ops", True))

    def book(self, **terms):
        self.leader.submit(SetBooking(Booking("b", "shop", share_millionths=500_000, **terms)))

    def after(self, minutes):
        self.leader.advance(minutes * MINUTE_NS)
        return self.agent


@OFFSETS
def test_window_starts_and_ends_by_the_wall_clock(offset_ns):
    cluster = Cluster(offset_ns)
    cluster.schedule(MIDNIGHT_NS + 10 * MINUTE_NS, MIDNIGHT_NS + 20 * MINUTE_NS)
    assert not cluster.after(9).drain
    cluster.leader.crash()
    cluster.leader.submit(RegisterAgent(registration(), "p", 1))
    assert not cluster.after(0).drain
    assert cluster.after(2).drain
    assert cluster.after(8).drain
    assert not cluster.after(2).drain


@OFFSETS
@pytest.mark.parametrize(
    "terms",
    [
        {"begin_ns": MIDNIGHT_NS + 10 * MINUTE_NS, "end_ns": MIDNIGHT_NS + 20 * MINUTE_NS},
        {"cron": "10 0 * * *", "duration_ns": 10 * MINUTE_NS},
    ],
)
def test_booking_opens_and_closes_by_the_wall_clock(offset_ns, terms):
    cluster = Cluster(offset_ns)
    cluster.book(**terms)
    assert not cluster.after(9).reservations
    assert view_bookings(cluster.leader.state, now_ns=cluster.wall_ns())[0].state == "waiting"
    assert cluster.after(2).reservations
    assert not cluster.after(10).reservations


def test_idle_leader_notices_that_its_slow_clock_was_corrected():
    cluster = Cluster(0)
    cluster.schedule(MIDNIGHT_NS + 3 * HOUR_NS, 0)
    assert not cluster.after(1).drain
    cluster.offset_ns = -3 * HOUR_NS
    assert cluster.after(1).drain


def test_recurring_booking_returns_to_a_window_that_a_fast_clock_skipped():
    cluster = Cluster(0)
    cluster.book(cron="0 22 * * *", duration_ns=HOUR_NS)
    cluster.offset_ns = 2 * HOUR_NS + 10 * MINUTE_NS  # It is really 21:50 on the previous day.
    assert not cluster.after(9).reservations
    assert cluster.after(2).reservations


@OFFSETS
def test_reservation_lasts_its_ttl_and_shows_its_end_in_wall_clock_time(offset_ns):
    cluster = Cluster(offset_ns)
    request = Reserve(role="web", resources=parse_resources("cpus:1"), ttl_ns=10 * MINUTE_NS)
    cluster.leader.submit(ReserveByOperator("a1", request, "p"))
    (view,) = view_reservations(cluster.leader.state, now_ns=cluster.wall_ns())
    assert (view.state, view.reservation.expires_ns) == ("dynamic", MIDNIGHT_NS + 10 * MINUTE_NS)
    assert cluster.after(9).reservations
    assert not cluster.after(2).reservations


def test_dry_run_leaves_the_offset_alone():
    cluster = Cluster(3 * HOUR_NS)
    cluster.after(10)
    cluster.leader.machine.dry_run(cluster.leader.state, SetBooking(Booking("b")))
    assert cluster.leader.state.soft.clock_offset_ns == 3 * HOUR_NS


@OFFSETS
def test_advisory_window_neither_begins_nor_ends(offset_ns):
    cluster = Cluster(offset_ns)
    times_ns = MIDNIGHT_NS + 10 * MINUTE_NS, MIDNIGHT_NS + 20 * MINUTE_NS
    cluster.leader.submit(ScheduleWindow("w", ("a1",), *times_ns, 0, "ops", is_advisory=True))
    assert not cluster.after(15).drain
    assert not cluster.after(15).drain
    assert list(cluster.leader.state.windows) == ["w"]
