"""The spellings of shapes and scenarios, and the choice of a period."""

import pytest

from master.history.records import Period
from protocol.messages.values import Attribute
from protocol.resources import parse_resources
from quorate.planning.coverage import choose_period, split_period
from quorate.planning.errors import InvalidQuestion, PlanningError
from quorate.planning.scenario import NewAgents, parse_scenario
from quorate.planning.shape import parse_shape
from tests.unit.planning.records import ns

DAY = 86_400


@pytest.mark.parametrize(
    "flags",
    [
        {"cpus": "0.5", "mem": "2GiB"},
        {"cpus": "500m", "mem": "2Gi", "gpus": "0"},
        {"resources": "cpus:0.5;mem:2048"},
        {"resources": "cpu=0.5", "mem": "2048MiB"},
    ],
)
def test_spellings_of_one_shape(flags):
    assert parse_shape(**flags).amounts == {"cpus": 500, "mem": 2 << 30}


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"cpus": "0"}, "every task needs cpus and mem"),
        ({"cpus": "two"}, "--cpus 'two'"),
        ({"mem": "512"}, "--mem '512'"),
        ({"cpus": "1", "resources": "cpus:2"}, "cpus is given twice"),
        ({"resources": "mount.a:1GiB"}, "only through a volume"),
        ({"role": "a b"}, "role"),
        ({"constraints": ["rack"]}, "is not of the form"),
    ],
)
def test_invalid_shape_is_refused(flags, message):
    with pytest.raises(InvalidQuestion, match=message):
        parse_shape(**flags)


@pytest.mark.parametrize("prefix", ["4x", "4 x ", "4*", "4:", "4=", "+4 "])
def test_spellings_of_new_agents(prefix):
    (added,) = parse_scenario(add_agents=[f"{prefix}cpus=16,mem=64GiB@rack=r9"]).added
    assert added == NewAgents(4, parse_resources("cpus:16;mem:64GiB"), (Attribute("rack", "r9"),))


def test_quotas_and_weights_are_given_by_role():
    scenario = parse_scenario(
        guarantees=["eng/web=cpus:4;mem:1GiB"], limits=["eng=cpus=8", "ops="], weights=["eng:2.5"]
    )
    assert scenario.guarantees == {"eng/web": {"cpus": 4000, "mem": 1 << 30}}
    assert scenario.limits == {"eng": {"cpus": 8000}, "ops": {}}
    assert scenario.weights_milli == {"eng": 2500}


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"add_agents": ["cpus:4"]}, "--add-agents: 'cpus:4' is not of the form"),
        ({"add_agents": ["0"]}, "is not of the form"),
        ({"add_agents": ["2xcpus:4"]}, "lacks cpus or mem"),
        ({"add_agents": ["999999999"]}, "exceed the limit of 50000"),
        ({"without": ["r1"]}, "--without: constraint 'r1'"),
        ({"limits": ["cpus:4"]}, "write web=cpus:8"),
        ({"weights": ["web"]}, "is not of the form web=2"),
        ({"weights": ["web=0"]}, "--weight of role web"),
        ({"weights": ["web=nan"]}, "--weight of role web"),
        ({"weights": ["web=1", "web=2"]}, "given twice"),
    ],
)
def test_invalid_scenario_is_refused(flags, message):
    with pytest.raises(InvalidQuestion, match=message):
        parse_scenario(**flags)


def periods(*pairs):
    return [Period(ns(since), ns(until)) for since, until in pairs]


def test_default_period_is_the_last_week():
    assert choose_period([periods((0, 30 * DAY))], 0, 0) == (*periods((23 * DAY, 30 * DAY)), [])


def test_start_before_the_history_is_moved_with_a_note():
    period, (note,) = choose_period([periods((10, 20))], ns(0), ns(99))
    assert ([period], note) == (
        periods((10, 20)),
        "The task history only begins at 2027-01-15T08:00:10Z.",
    )


def test_masters_fill_each_others_gaps():
    covered = [periods((0, 10), (20, 50)), periods((5, 30))]
    period, _ = choose_period(covered, ns(0), 0)
    segments = split_period(period, covered)
    assert [each.period for each in segments] == periods((0, 10), (10, 30), (30, 50))
    assert [each.source for each in segments] == [0, 1, 0]


@pytest.mark.parametrize(
    ("covered", "bounds", "message"),
    [
        ([], (0, 0), "the task history is empty"),
        (periods((10, 20)), (0, ns(5)), "does not cover this period; it reaches from 2027"),
        (periods((10, 20)), (ns(25), 0), "does not cover this period"),
        (periods((0, 10), (20, 30)), (ns(5), 0), "gap from 2027-01-15T08:00:10Z to .*:20Z"),
        (periods((0, 10), (20, 30)), (0, ns(15)), "has a gap"),
    ],
)
def test_period_that_is_not_recorded_is_refused(covered, bounds, message):
    with pytest.raises(PlanningError, match=message):
        choose_period([covered], *bounds)
