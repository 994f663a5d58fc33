"""Usage reports count every container once, across short tasks, restarts and lost reports."""

import asyncio
import contextlib

import msgspec
import pytest

from agent.containerizer.container import describe_exit
from agent.containerizer.runtime_dir import ExitRecord
from agent.core.state import State, TaskRecord
from agent.metrics_hooks import NullAgentHooks
from agent.paths import Paths
from agent.tasks.launch import ended_of
from agent.usage.backlog import OVERFLOW_NAME, WORKLOADS_MAX, UsageBacklog
from agent.usage.statistics import Statistics
from agent.usage.workloads import ZEROS
from protocol.messages.values import (
    ContainerUsage,
    TaskDescription,
    TaskState,
    TaskStatus,
    TaskTotals,
)
from tests.unit.agent.core.harness import SECOND_NS, CoreHarness

MIB = 1 << 20


class Host:
    """Stands in for the containerizer, the checkpoint and the session of an agent."""

    def __init__(self, directory):
        self.state, self.now_ns = State(), 100 * SECOND_NS
        self.containers, self.reports, self.is_connected = {}, [], True
        self._paths = Paths(str(directory))
        self.start_agent()

    def start_agent(self):
        self.statistics = Statistics(
            self, self, self, NullAgentHooks(), 3600, self._paths, clock_ns=lambda: self.now_ns
        )
        self.statistics.resume(is_stored=True)

    def run_agent_until_stopped(self):
        """Let the agent take one sample, and stop it."""

        async def run():
            running = asyncio.create_task(self.statistics.run())
            for _ in range(3):
                await asyncio.sleep(0)
            running.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await running

        asyncio.run(run())

    def usage(self, container):
        return self.containers.get(int(container))

    def send_usage(self, report):
        if self.is_connected:
            self.reports.append(report)
        return self.is_connected

    def start_task(self, launch):
        running = TaskStatus(state=TaskState.RUNNING, pid=7)
        description = TaskDescription(f"t{launch}", "job")
        self.state.tasks[launch] = TaskRecord(
            launch, "fw-1", "web", "", description, running, started_ns=self.now_ns
        )

    def end_task(self, launch, **usage):
        self.containers.pop(launch, None)
        self.statistics.on_container_exit(launch, ContainerUsage(**usage))

    def wait(self, seconds):
        self.now_ns += seconds * SECOND_NS

    def work(self, total_s, launch=1):
        self.wait(5)
        self.containers[launch] = ContainerUsage(cpu_ns=total_s * SECOND_NS)

    def sample(self):
        asyncio.run(self.statistics.sample())

    def counted_s(self, first=0):
        rows = (row for report in self.reports[first:] for row in report.workloads)
        return sum(row.cpu_ns for row in rows) / SECOND_NS


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


def test_task_between_two_samples_counts_in_used_cpus_and_memory(host):
    host.wait(1)
    host.start_task(1)
    host.wait(2)
    final = {"memory_peak_bytes": 150 * MIB, "memory_bytes": 50 * MIB, "oom_kills": 1}
    host.end_task(1, cpu_ns=2 * SECOND_NS, **final)
    host.wait(2)
    host.sample()
    [row] = host.reports[-1].workloads
    assert (row.name, row.cpu_ns, row.oom_kills) == ("job", 2 * SECOND_NS, 1)
    assert (row.cpus_micro, row.working_set_bytes) == (400_000, 40 * MIB)
    assert (row.task_cpus_micro_max, row.task_working_set_bytes_max) == (1_000_000, 100 * MIB)
    host.wait(5)
    host.sample()
    assert host.reports[-1].workloads == ()


def test_cpu_used_while_the_agent_is_down_is_counted_once(host):
    for launch in (1, 2):
        host.start_task(launch)
        host.work(3, launch)
    host.run_agent_until_stopped()
    host.work(10, 1)
    host.start_agent()
    host.end_task(2, cpu_ns=7 * SECOND_NS)
    host.run_agent_until_stopped()
    assert host.counted_s() == 10 + 7
    host.start_agent()
    host.end_task(2, cpu_ns=7 * SECOND_NS)  # The exit had not reached the checkpoint.
    host.sample()
    assert host.counted_s() == 10 + 7


def test_usage_that_no_master_received_survives_a_restart(host):
    host.start_task(1)
    host.work(3)
    host.is_connected = False
    host.run_agent_until_stopped()
    host.start_agent()
    host.is_connected = True
    host.work(4)
    host.sample()
    assert host.counted_s() == 4


@pytest.mark.parametrize("content", [None, b"", b"\xc1damaged"])
def test_agent_without_a_usable_file_does_not_count_earlier_usage_again(host, tmp_path, content):
    host.start_task(1)
    if content is not None:
        (tmp_path / "usage").write_bytes(content)
    host.start_agent()
    for total_s in (500, 502):
        host.work(total_s)
        host.sample()
    assert host.counted_s() == 2


def test_report_that_a_failed_leader_did_not_acknowledge_goes_to_the_next(host):
    backlog = host.statistics.backlog
    host.start_task(1)
    for total_s, is_acknowledged in ((1, True), (3, False)):
        host.work(total_s)
        host.sample()
        if is_acknowledged:
            backlog.acknowledge(host.reports[-1].number)
    assert host.reports[-1].frameworks == ()
    host.is_connected = False
    host.work(6)
    host.sample()
    host.is_connected = True
    backlog.requeue()
    host.work(10)
    host.sample()
    assert host.counted_s(first=2) == 10 - 1
    assert host.reports[-1].frameworks  # The next leader may be of an older release.


def test_backlog_of_a_disconnected_agent_is_bounded():
    backlog = UsageBacklog()
    for number in range(WORKLOADS_MAX + 10):
        backlog.add(("fw-1", "web", f"job-{number}"), (1, *ZEROS[1:]))
    assert len(backlog.unsent) == WORKLOADS_MAX + 1
    assert backlog.unsent["fw-1", "web", OVERFLOW_NAME][0] == 10


def test_clock_that_is_set_back_loses_no_cpu_time(host):
    host.start_task(1)
    host.work(3)
    host.wait(-60)
    host.sample()
    [row] = host.reports[-1].workloads
    assert (row.cpu_ns, row.cpus_micro) == (3 * SECOND_NS, 0)


def test_terminal_status_carries_the_totals_but_a_snapshot_does_not():
    agent = CoreHarness()
    agent.run()
    agent.now_ns += 4 * SECOND_NS
    agent.give(ended_of(1, describe_exit(ExitRecord(0, 0, 9, 2 * MIB, 1))))
    totals = TaskTotals(True, 9, 2 * MIB, 1, 4 * SECOND_NS)
    assert agent.newest().usage == agent.replayed().tasks[1].pending[-1].usage == totals
    [stored] = msgspec.msgpack.decode(agent.checkpoint.dump(agent.state)[1:])["tasks"].values()
    for status in (stored["newest"], *stored["pending"]):
        assert not any(status["usage"].values())
