"""What a replay shows is all that operators could have listed at that point."""

import json

import pytest

from master.core.agents.maintenance import ScheduleWindow
from master.core.agents.registration import RegisterAgent
from master.core.allocation.policies import SetPolicy
from master.core.frameworks.lifecycle import SubscribeFramework
from master.core.offers.offers import AcceptOffers
from master.core.reservations.bookings import SetBooking
from master.core.roles.quotas import SetQuota
from master.core.settings import DAY_NS, SECOND_NS
from protocol.messages.framework import Accept, CreateVolume, LaunchTask, Reserve
from protocol.messages.operator import MasterView, OfferView
from protocol.messages.values import Booking
from protocol.model.ids import AgentId
from protocol.resources import parse_resources
from quorate.cli.commands.log.log_types import MASTERS
from quorate.cli.commands.log.replay import LISTS, replay
from quorate.cli.commands.log.sources import LogSource
from quorate.cli.output.json_views import PLAIN
from rlog.kv.reads import SpaceView
from rlog.log import Committed
from tests.unit.master.core.test_machine import F1, keep_spaces
from tests.unit.master.leader import Leader, description, offers_of, registration, subscription


def full_log() -> LogSource:
    """Return the log of a cluster that has one of everything."""
    leader = Leader()
    leader.submit(RegisterAgent(registration("a1", "cpus:4;mem:8GiB;disk:9GiB"), "p", 1))
    leader.submit(SubscribeFramework(subscription(), "p", 2))
    leader.advance(SECOND_NS)
    operations = (
        Reserve(role="web", reservation="kept", resources=parse_resources("disk:1GiB")),
        CreateVolume("made", "data", "kept", 2**20),
        LaunchTask(description()),
    )
    leader.submit(AcceptOffers(F1, Accept(1, tuple(offers_of(leader)), operations)))
    leader.submit(SetQuota("eng", {"cpus": 1000}, {}))
    leader.submit(SetPolicy("eng", {"cpus": 100}))
    leader.submit(SetBooking(Booking("nightly", "web", resources=parse_resources("cpus:1"))))
    start_ns = leader.now_ns + DAY_NS
    leader.submit(ScheduleWindow("rack", (AgentId("a1"),), start_ns, 0, 0, "op", is_forced=True))
    keep_spaces(leader)
    entries = [Committed(index, 1, payload) for index, payload in enumerate(leader.log, 1)]
    return LogSource(MASTERS, None, 0, len(entries), len(entries), lambda last: entries[:last])


def test_state_has_one_list_of_each_kind(capsys: pytest.CaptureFixture[str]) -> None:
    listed = {kind for kind, _ in LISTS.values()}
    assert listed == PLAIN.keys() - {MasterView, OfferView} | {SpaceView}
    replay(full_log(), "", 0, "json")
    state = json.loads(capsys.readouterr().out)
    assert {name: len(state[name]) for name in LISTS} == {
        "frameworks": 1,
        "agents": 1,
        "tasks": 1,
        "roles": 2,
        "quotas": 1,
        "policies": 1,
        "reservations": 1,
        "volumes": 1,
        "bookings": 1,
        "windows": 1,
        "operations": 1,
        "spaces": 1,
    }


def test_table_of_a_state_names_all_that_is_in_it(capsys: pytest.CaptureFixture[str]) -> None:
    replay(full_log(), "", 0, "table")
    words = capsys.readouterr().out.split()
    assert {F1, "a1", f"{F1}/t1", "web", "eng", "kept", "data", "nightly", "rack", "made"} <= {
        *words
    }
