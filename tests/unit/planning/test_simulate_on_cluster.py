"""`simulate` against running clusters: it reproduces a recording and predicts a changed cluster."""

import pytest

from quorate.planning.replay import recorded_timeline, replay
from quorate.planning.scenario import Scenario, parse_scenario
from quorate.planning.simulate import simulate
from tests.support.contended_workload import CHANGES, record


@pytest.mark.parametrize("seed", [1, 2])
def test_unchanged_replay_matches_a_contended_workload(seed):
    result = simulate(record(seed=seed) if seed > 1 else record())
    recorded, replayed = result.recorded, result.replayed
    assert result.tasks > 80
    assert recorded.waits.mean_s > 20  # The tasks waited for longer than they ran.
    assert recorded.utilization["cpus"] > 0.7
    for role, real in recorded.roles.items():
        model = replayed.roles[role]
        assert (model.tasks, model.never_started) == (real.tasks, 0)
        for figure in ("mean_s", "p50_s", "p95_s", "max_s"):
            assert getattr(model, figure) == pytest.approx(getattr(real, figure), rel=0.02, abs=0.5)
    assert replayed.utilization == pytest.approx(recorded.utilization, abs=0.005)
    assert (result.is_match, result.changed) == (True, None)


def test_unchanged_replay_starts_each_task_when_it_really_started():
    history = record()
    pairs = zip(recorded_timeline(history).runs, replay(history, Scenario()).runs, strict=True)
    errors_s = [abs(real.started_ns - model.started_ns) / 1e9 for real, model in pairs]
    assert max(errors_s) < 0.5


@pytest.mark.parametrize(("flags", "cluster"), CHANGES)
def test_scenario_predicts_the_waits_on_a_cluster_with_that_change(flags, cluster):
    """With tasks of one size, the arbitrary choice among agents cannot affect the waits."""
    result = simulate(record(is_mixed=False), parse_scenario(**flags))
    real, before = simulate(record(is_mixed=False, **cluster)).recorded.roles, result.recorded.roles
    for role, waits in real.items():
        assert result.changed.roles[role].mean_s == pytest.approx(waits.mean_s, rel=0.05, abs=0.5)
    assert any(abs(each.mean_s / before[role].mean_s - 1) > 0.2 for role, each in real.items())
