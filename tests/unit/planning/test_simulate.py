"""The figures and reasons of `simulate` on small workloads whose answers are known."""

import pytest
from msgspec.structs import replace

from master.history.records import Availability, RoleRecord, Span, TaskEnd
from protocol.messages.values import Constraint
from protocol.resources import parse_resources
from quorate.planning.errors import PlanningError
from quorate.planning.scenario import parse_scenario
from quorate.planning.simulate import simulate
from tests.unit.planning.records import agent, held, history, ns, ran, task

WHOLE = "cpus:4;mem:2GiB"
A1, A2 = held(agent("a1", rack="r1")), held(agent("a2", rack="r2"))


def queue_of_three():
    return [ran(task("a1", WHOLE, launched=at, waited=at or 1e-9), at + 10) for at in (0, 10, 20)]


def near(value):
    return pytest.approx(value, abs=0.02)


def test_more_agents_remove_the_waits_and_lower_the_utilization():
    result = simulate(history(A1, *queue_of_three()), parse_scenario(add_agents=["2"]))
    for measures in (result.recorded, result.replayed):
        waits = measures.waits
        assert (waits.tasks, waits.mean_s, waits.p50_s, waits.max_s) == near((3, 10, 10, 20))
        assert measures.utilization == pytest.approx({"cpus": 0.3, "mem": 0.075}, abs=0.001)
        assert measures.series["cpus"][25:35:9] == [1, 0]
    assert result.changed.waits.max_s == near(0)
    assert result.changed.utilization["cpus"] == pytest.approx(0.1, abs=0.001)
    assert result.reasons == [
        "With nothing changed, the replay matches the recorded waits and utilization.",
        "The scenario adds 2 agents with cpus:4;mem:8GiB.",
    ]


def test_later_request_that_won_a_race_also_wins_in_the_replay():
    first = [ran(task("a1", WHOLE, launched=at, waited=at - 1), at + 10) for at in (1.02, 11.02)]
    second = ran(task("a2", WHOLE, "data", launched=1.03, waited=0.02), 30)
    result = simulate(history(A1, A2, first[0], second, first[1]))
    assert (result.replayed.roles["data"].max_s, result.replayed.roles["web"].max_s) == near(
        (0, 10.02)
    )


def test_replay_that_differs_from_the_recording_says_so():
    result = simulate(history(A1, ran(task("a1", launched=50, waited=40), 60)))
    assert (result.recorded.waits.mean_s, result.replayed.waits.mean_s) == near((40, 0))
    assert not result.is_match
    assert "the replay differs from the recording" in result.reasons[0]


def test_task_from_before_the_period_keeps_its_agent_or_is_displaced():
    spans = (
        A1,
        A2,
        ran(task("a1", WHOLE, launched=-50), 30),
        ran(task("a2", WHOLE, launched=5), 15),
    )
    result = simulate(history(*spans), parse_scenario(without=["rack=r1"]))
    assert (result.tasks, result.replayed.waits.tasks) == (1, 1)
    assert (result.changed.waits.tasks, result.changed.waits.max_s) == near((2, 25))


def test_tasks_that_can_never_start_are_counted_and_explained():
    pinned = task("a1", launched=1, constraints=(Constraint("rack", ("r1",)),))
    spans = (ran(task("a2", WHOLE)), ran(pinned, 5), ran(task("a1", launched=2), 6))
    result = simulate(history(A1, A2, *spans), parse_scenario(without=["rack=r1"]))
    assert (result.changed.waits.tasks, result.changed.waits.never_started) == (3, 2)
    text = " ".join(result.reasons)
    assert "1 task cannot start, because no agent has the required size and attributes" in text
    assert "1 task cannot start, because quotas, reservations or tasks that never end" in text


def test_scenario_without_any_agent_has_no_figures():
    result = simulate(history(A1, *queue_of_three()), parse_scenario(without=["agent=a1"]))
    assert (result.changed.waits.mean_s, result.changed.utilization["cpus"]) == (None, None)


def test_recorded_changes_of_agents_and_quotas_are_replayed():
    inactive = replace(A1.record, availability=Availability.INACTIVE)
    agents = (held(inactive, until=20), held(A1.record, 20, until=80))
    quota = (held(RoleRecord("web", limit={"cpus": 1000}), until=40), held(RoleRecord("web"), 40))
    tasks = [ran(task("a1", launched=at, waited=at - 10), 60) for at in (20, 40)]
    result = simulate(history(*agents, *quota, *tasks))
    assert result.is_match
    assert (result.replayed.waits.mean_s, result.replayed.waits.max_s) == near((20, 30))
    assert result.replayed.utilization["cpus"] == near((40 + 20) / (4 * 60))


def test_reservation_waits_for_replayed_tasks_that_are_in_its_way():
    reserved = replace(A2.record, reserved={"db": parse_resources(WHOLE)})
    agents = (A1, held(A2.record, until=10), held(reserved, 10))
    tasks = (ran(task("a1", WHOLE), 30), ran(task("a2", WHOLE, "db", launched=12), 20))
    result = simulate(history(*agents, *tasks), parse_scenario(without=["agent=a1"]))
    assert result.changed.roles["db"].max_s == near(18)


def test_task_runs_on_the_reservation_that_its_framework_made_for_it():
    kept = {"db": parse_resources(WHOLE)}
    agents = (A1, held(A2.record, until=10), held(replace(A2.record, reserved=kept), 10))
    stateful = ran(task("a2", WHOLE, "db", launched=10, waited=0.01, reserved=kept))
    result = simulate(history(*agents, stateful, ran(task("a1", WHOLE, launched=20), 30)))
    assert result.is_match
    assert result.replayed.waits.max_s == near(0)


def test_resize_frees_resources_in_the_replay():
    large = task("a1", WHOLE)
    small = replace(large, resources=parse_resources("cpus:1;mem:2GiB"))
    spans = (Span(ns(0), ns(20), large), Span(ns(20), ns(50), small, TaskEnd("FINISHED")))
    result = simulate(history(A1, *spans, ran(task("a1", launched=20, waited=15), 30)))
    assert result.replayed.waits.max_s == near(15)
    assert result.replayed.utilization["cpus"] == near((80 + 30 + 10) / 400)


def test_group_starts_together():
    first = ran(task("a1", "cpus:3;mem:1GiB"), 10)
    group = [ran(task("a1", launched=10, waited=9, group=999_999), 20) for _ in range(2)]
    assert simulate(history(A1, first, *group)).replayed.waits.p50_s == near(9)


def test_unknown_waits_are_not_reported_as_zero():
    spans = (ran(task("a1", waited=0), 10, "PREEMPTED"), ran(task("a1", is_revocable=True), 5))
    result = simulate(history(A1, *spans), parse_scenario(weights=["wbe=2"]))
    assert (result.recorded.waits.tasks, result.recorded.waits.mean_s) == (1, None)
    text = " ".join(result.reasons)
    for part in (
        "wait of 1 task is unknown",
        "1 revocable task",
        "1 preempted",
        "wbe has no tasks",
    ):
        assert part in text


def test_period_without_launches_is_too_little_history():
    with pytest.raises(PlanningError, match="too little history: no task was launched from 2027"):
        simulate(history(A1, ran(task("a1", launched=-5))))
