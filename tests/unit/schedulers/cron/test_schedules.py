"""Calendars, and the decision about due times."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from schedulers.cron.due import CATCH_UP_MAX, plan_due, reschedule
from schedulers.cron.job import Job
from schedulers.cron.records import JobState
from schedulers.cron.schedules import format_time, parse_schedule
from tests.unit.schedulers.cron.harness import time_of

START = time_of("2026-01-01T00:00Z")
BERLIN = "Europe/Berlin"  # The clocks change on 29 March and 25 October 2026, at 01:00 UTC.


@pytest.mark.parametrize(
    ("schedule", "zone", "after", "expected"),
    [
        ("R/2026-01-31T00:00:00Z/P1M", "", "01-31T00:00", "02-28T00:00 03-31T00:00 04-30T00:00"),
        ("R/2026-01-01T02:00:00+05:30/P1W", "", "01-01T00:00", "01-07T20:30 01-14T20:30"),
        ("R/2026-01-01T00:00/P1DT1H", "", "01-01T00:00", "01-02T01:00 01-03T02:00"),
        ("R/2026-01-01T09:00:00Z/P1D", BERLIN, "03-28T00:00", "03-28T08:00 03-29T07:00"),
        ("R/2026-01-01T09:00:00Z/PT24H", BERLIN, "03-28T00:00", "03-28T08:00 03-29T08:00"),
        ("R/2026-03-29T02:30:00/P1D", BERLIN, "03-28T00:00", "03-29T01:30 03-30T00:30"),
        ("R/2026-01-01T02:30:00/P1D", BERLIN, "10-25T00:00", "10-25T00:30 10-26T01:30"),
        ("R//PT90M", "", "01-01T00:00", "01-01T01:30 01-01T03:00"),
        ("30 2 * * *", BERLIN, "03-28T12:00", "03-29T01:30 03-30T00:30"),
        ("15,30 2,3 * * *", BERLIN, "03-28T12:00", "03-29T01:15 03-29T01:30 03-30T00:15"),
        ("0 * * 11 *", "America/Havana", "10-01T00:00", "11-01T04:00 11-01T05:00 11-01T06:00"),
        ("30 2 * * *", BERLIN, "10-24T12:00", "10-25T00:30 10-26T01:30"),
        ("30 * * * *", BERLIN, "10-25T00:00", "10-25T00:30 10-25T01:30 10-25T02:30"),
        ("@hourly", BERLIN, "10-24T23:30", "10-25T00:00 10-25T01:00 10-25T02:00"),
        ("0 9 * * MON-FRI", "", "01-02T00:00", "01-02T09:00 01-05T09:00"),
        ("0 0 13 * thu", "", "01-07T00:00", "01-08T00:00 01-13T00:00 01-15T00:00"),
    ],
)
def test_due_times_forwards_and_backwards(schedule, zone, after, expected):
    calendar = parse_schedule(schedule, zone, START)
    times = [time_of(f"2026-{after}Z")]
    for _ in expected.split():
        times.append(calendar.after(times[-1]))
    assert " ".join(format_time(each)[5:16] for each in times[1:]) == expected
    assert [calendar.before(each) for each in times[2:]] == times[1:-1]


@given(
    st.sampled_from(["30 2 * * *", "*/20 * * * *", "15 1-3 * * *", "*/30 2 * * *", "R//PT25M"]),
    st.sampled_from(["2026-03-28T22:00Z", "2026-10-24T22:00Z"]),
    st.sampled_from(["skip", "last", "all"]),
    st.lists(st.floats(0, 7200), max_size=8),
)
def test_each_due_time_is_decided_once_whenever_the_scheduler_looks(text, start, policy, gaps):
    job = Job("a", schedule=text, schedule_time_zone=BERLIN, missed_runs=policy, epsilon="PT10M")
    now = time_of(start) + 1
    state, calendar = reschedule(None, job, JobState(), now), parse_schedule(text, BERLIN, now)
    for gap in gaps:
        now += gap
        expected = [state.next_due]
        while expected[-1] <= now:
            expected.append(calendar.after(expected[-1]))
        if len(expected) > 1:
            plan = plan_due(job, state, now)
            missed = expected[: -1 - len(plan.runs)]
            assert [*missed, *plan.runs, plan.state.next_due] == expected
            assert plan.missed == ((missed[0], missed[-1]) if missed else None)
            assert all(now >= each + 600 for each in missed)
            late = sum(now >= each + 600 for each in plan.runs)
            assert {"skip": not late, "last": late <= 1 <= len(plan.runs), "all": not missed}[
                policy
            ]
            state = plan.state


def test_long_outage_is_one_missed_range_and_a_bounded_catch_up():
    job = Job("a", schedule="R//PT1S", missed_runs="all")
    plan = plan_due(job, reschedule(None, job, JobState(), START), START + 1e8)
    assert len(plan.runs) == CATCH_UP_MAX and plan.missed == (START, plan.runs[0] - 1)


@pytest.mark.parametrize(
    ("schedule", "offsets"),
    [
        ("R0//PT1H", []),
        ("R1//", [-1]),
        ("R2/2026-01-01T00:00:10Z/PT1M", [9, 69]),
        ("R2/2012-01-01T00:00:00Z/PT1H", [-1, 3599]),
        ("R2/2012-01-01T00:30:00Z/PT1H", [1799, 5399]),
    ],
)
def test_repeat_count_starts_when_the_job_is_created(schedule, offsets):
    job, now = Job("a", schedule=schedule, missed_runs="all"), START + 1
    state = reschedule(None, job, JobState(), now - (1 if "//" in schedule else 0))
    plan = plan_due(job, state, now + 1e6) if state.next_due else None
    assert [each - now for each in (plan.runs if plan else ())] == offsets
    assert (plan.state if plan else state).next_due is None


def test_changed_or_enabled_schedule_repeats_no_due_time():
    job = Job("a", schedule="R/2026-01-01T00:00:00Z/PT1H")
    state = plan_due(job, reschedule(None, job, JobState(), START), START + 1).state
    changed = Job("a", schedule="R/2026-01-01T00:00:00Z/PT2H")
    assert reschedule(job, changed, state, START + 2).next_due == START + 7200
    disabled = Job("a", schedule=job.schedule, disabled=True)
    assert reschedule(disabled, job, state, START + 9000).next_due == START + 10_800
