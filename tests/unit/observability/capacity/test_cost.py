"""The division of a bill."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from observability.capacity.cost import divide_bill
from observability.capacity.series import HistoryError
from tests.unit.observability.capacity.histories import GIB, series

CAPACITY = {"cpus": 10, "mem": 100 * GIB}
TEAMS = [
    series("eng/web", "cpus", [2] * 10),
    series("eng/web", "mem", [10 * GIB] * 10),
    series("eng/api", "cpus", [4] * 5),
    series("data", "mem", [50 * GIB] * 10),
]


def costs(history=TEAMS, capacity=CAPACITY, **options):
    return {each.name: each.cost for each in divide_bill(history, capacity, **options).charges}


def test_prices_charge_core_hours_and_gib_hours():
    found = costs(prices={"cpus": 1, "mem": 0.1})
    assert found == {"data": 50, "eng/api": 20, "eng/web": 30, "(idle)": 100}


def test_bill_is_split_evenly_between_cpu_and_memory_or_by_prices():
    assert costs(total=1000, depth=1) == {"data": 250, "eng": 250, "(idle)": 500}
    assert costs(total=1000, prices={"cpus": 3}, depth=1) == {"eng": 400, "(idle)": 600}


@given(st.lists(st.floats(0, 1), min_size=1, max_size=10), st.integers(0, 10**12))
def test_teams_and_idle_add_up_to_the_cent(shares, cents):
    history = [series(f"t{n}", "cpus", [share] * 3) for n, share in enumerate(shares)]
    found = costs(history, total=cents / 100).values()
    assert sum(round(each * 100) for each in found) == cents
    assert min(found) >= 0


def test_gap_is_not_charged_and_recorded_capacity_holds_until_it_changes():
    history = [
        series("web", "cpus", [1] * 4 + [np.nan] * 8 + [1] * 4),
        series("capacity", "cpus", [2, 4], step_s=12 * 3600),
    ]
    bill = divide_bill(history, {}, prices={"cpus": 1})
    assert [each.cost for each in bill.charges] == [8, 16]
    assert bill.warnings == (
        "the history has a gap of 8 hours without samples; it starts at 2026-01-05T04:00:00Z; "
        "that time is not charged",
    )


@pytest.mark.parametrize(
    ("history", "capacity", "message"),
    [
        (TEAMS, {"cpus": 10}, "the capacity of mem is unknown"),
        (TEAMS, CAPACITY | {"cpus": 2}, "the teams held 200% of the capacity of cpus"),
        (TEAMS, CAPACITY | {"cpus": 0}, "the capacity of cpus was 0"),
        ([series("web", "cpus", [1])], CAPACITY, "too little history"),
    ],
)
def test_unusable_input_is_refused(history, capacity, message):
    with pytest.raises(HistoryError, match=message):
        divide_bill(history, capacity, total=100)


def test_history_that_is_shorter_than_the_requested_period_causes_a_warning():
    assert divide_bill(TEAMS, CAPACITY, total=100, period_s=10 * 3600).warnings == ()
    [warning] = divide_bill(TEAMS, CAPACITY, total=100, period_s=30 * 86_400).warnings
    assert warning.startswith("the history spans only 10 hours of the 30 days requested")
