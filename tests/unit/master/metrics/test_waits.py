"""Waiting times and usage, in the metrics and in the record of each task."""

import msgspec
import pytest

from master.allocator.waiting import RUNS_MAX, WaitingTasks
from master.core.events import TaskLaunched
from master.core.settings import SECOND_NS
from master.core.snapshot import dump, load
from master.core.views.listings import view_tasks
from protocol.messages.values import Constraint, TaskState, TaskTotals
from quorate.cli.output.details import format_details
from quorate.cli.output.json_views import plain_task

TOTALS = {
    "cpu_ns": 1_500_000_000,
    "memory_peak_bytes": 64 << 20,
    "oom_kills": 2,
    "run_ns": 4 * SECOND_NS,
}


def run_after_waiting(cluster, constraints=()):
    cluster.request(1, constraints=constraints)
    cluster.wait(30)
    cluster.add_agent(rack="r1")
    cluster.launch("t1")
    cluster.wait(2)
    cluster.update("t1")
    cluster.update("t1", TaskState.FINISHED, is_measured=True, **TOTALS)


def test_histograms_hold_the_wait_for_resources_and_for_the_start(cluster):
    run_after_waiting(cluster)
    found = cluster.scrape()
    assert found("role_wait_seconds_sum", role="web") == pytest.approx(30, abs=0.1)
    buckets = [found("role_wait_seconds_bucket", role="web", le=le) for le in ("15.0", "60.0")]
    assert buckets == [0, 1]
    assert found("role_start_seconds_sum", role="web") == 2
    assert found("role_oldest_wait_seconds", role="web") == 0


def test_tasks_keep_their_request_time_when_the_request_changes(cluster):
    cluster.state.version = 2
    cluster.request(1)
    cluster.wait(20)
    cluster.request(3)
    cluster.wait(10)
    assert cluster.scrape()("role_oldest_wait_seconds", role="web") == 30
    cluster.add_agent()
    cluster.launch("t1", "t2")
    assert [cluster.task(name).waited_ns // SECOND_NS for name in ("t1", "t2")] == [30, 10]
    assert int(cluster.scrape()("role_oldest_wait_seconds", role="web")) == 10


def test_launch_without_a_request_has_no_waiting_time(cluster):
    cluster.state.version = 2
    cluster.add_agent()
    cluster.launch("t1")
    assert cluster.task("t1").waited_ns == 0
    assert cluster.scrape()("role_wait_seconds_count", role="web") == 0


def test_ended_task_shows_its_usage_and_wait_after_a_snapshot(cluster):
    cluster.state.version = 2
    constraints = (Constraint("rack", ("r1",)),)
    run_after_waiting(cluster, constraints)
    assert cluster.task("t1").constraints == constraints
    [view] = view_tasks(load(dump(cluster.state)), is_all=True)
    assert view.waited_ns // SECOND_NS == 30
    assert view.status.usage == TaskTotals(is_measured=True, **TOTALS, waited_ns=view.waited_ns)
    assert (plain_task(view)["usage"], plain_task(view)["waited_ns"]) == (TOTALS, view.waited_ns)
    lines = {" ".join(line.split()) for line in format_details(view, 0).splitlines()}
    assert {"CPU time 1.50s", "Peak memory 64MiB", "OOM kills 2", "Run time 4.00s"} <= lines
    assert any(line.startswith("Waited 30.") for line in lines)


def test_log_of_version_1_records_neither_usage_nor_waits(cluster):
    run_after_waiting(cluster, (Constraint("rack", ("r1",)),))
    [launched] = [each for each in cluster.leader.events if isinstance(each, TaskLaunched)]
    assert (launched.waited_ns, launched.constraints) == (0, ())
    [task] = msgspec.msgpack.decode(dump(cluster.state)[1:])["tasks"].values()
    assert not any((task["waited_ns"], task["constraints"], *task["status"]["usage"].values()))
    assert plain_task(view_tasks(cluster.state, is_all=True)[0])["usage"] is None


def test_request_that_keeps_growing_takes_bounded_memory():
    waiting = WaitingTasks()
    for count in range(1, RUNS_MAX + 50):
        waiting = waiting.resized(count, now_ns=count)
    assert len(list(waiting)) == RUNS_MAX + 49
    assert len(set(waiting)) == RUNS_MAX
