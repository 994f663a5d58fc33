"""The YARN adapter against a real ResourceManager and NodeManagers, without a control plane."""

import asyncio
import dataclasses
import os
import signal
import subprocess

import httpx
import pytest

from quorate.cli.dev.processes import free_ports
from schedulers.elastic.adapters.adapter import Endpoint, Node, Pending
from schedulers.elastic.adapters.yarn import YarnAdapter, YarnSettings
from schedulers.elastic.sizes import Size
from tests.support.hadoop import (
    SMALL_JVM,
    WAIT_S_MAX,
    hadoop_home,
    private_network,
    shell_job,
    start_client,
    until,
)

pytestmark = pytest.mark.long

SETTINGS = YarnSettings(
    java_options=tuple(SMALL_JVM.split()),
    properties={"yarn.nodemanager.pmem-check-enabled": False},
    vcores_per_cpu=2,
)
MASTER, WORKER, LARGEST = Size(0.5, 256), Size(0.5, 128), Size(4, 2048)


class Yarn:
    """Runs the adapter's programs as child processes."""

    def __init__(self, directory):
        self.directory, self.daemons, self.clients, self.head = directory, [], [], None
        self.head = self.start("head", self.adapter(None).head_program())
        for name, text in self.adapter(None).client_files().items():
            (directory / name).write_text(text)

    def adapter(self, http):
        adapter = YarnAdapter("yarn", str(hadoop_home()), SETTINGS, http)
        adapter.head, adapter.max_capacity = self.head, LARGEST
        return adapter

    def start(self, name, program):
        ports = dict(zip(program.ports, free_ports(len(program.ports)), strict=True))
        sandbox = self.directory / name
        sandbox.mkdir()
        environment = {f"PORT_{port.upper()}": str(number) for port, number in ports.items()}
        environment |= {"PATH": os.environ["PATH"], "HOST": "127.0.0.1", **program.environment}
        environment |= {"QUORATE_SANDBOX": str(sandbox)}
        with open(sandbox / "stdout", "w") as log:
            self.daemons.append(subprocess.Popen(program.command, env=environment, stdout=log))
        return Endpoint("127.0.0.1", ports)

    def add_node(self, name, capacity):
        node = Node(name, "small", capacity, LARGEST)
        endpoint = self.start(name, self.adapter(None).node_program(node))
        return dataclasses.replace(node, endpoint=endpoint)

    def call(self, method, *arguments, **options):
        async def run():
            async with httpx.AsyncClient(timeout=60, trust_env=False) as http:
                return await getattr(self.adapter(http), method)(*arguments, **options)

        return asyncio.run(run())

    def observe_until(self, nodes, condition, what):
        def look():
            assert all(each.poll() is None for each in self.daemons)
            try:
                seen = self.call("observe", nodes)
            except httpx.TransportError:
                return None
            return seen if len(seen.nodes) == len(nodes) and condition(seen) else None

        return until(look, what)

    def submit(self, *arguments):
        self.clients.append(start_client(self.directory, *arguments))
        return self.clients[-1]

    def stop(self):
        for process in self.clients + self.daemons:
            process.kill()
            process.communicate()
        for path in self.directory.glob("*/local/nmPrivate/**/*.pid"):  # The containers' sessions.
            try:
                os.killpg(int(path.read_text()), signal.SIGKILL)
            except (ProcessLookupError, ValueError):
                continue


@pytest.fixture
def yarn(tmp_path):
    hadoop_home()
    with private_network():
        yarn = Yarn(tmp_path)
        try:
            yield yarn
        finally:
            yarn.stop()


def test_node_grows_from_zero_shrinks_around_protected_containers_and_drains(yarn, tmp_path):
    node = yarn.add_node("n_1", Size())

    def await_report(condition, what):
        return yarn.observe_until(
            [node], lambda seen: condition(seen.nodes["n_1"], seen.pending), what
        )

    def resize(capacity, is_urgent=False):
        def is_resized(report, _):  # A ResourceManager that is still starting ignores the call.
            yarn.call("resize", node, capacity, is_urgent=is_urgent)
            return report.capacity == capacity

        return await_report(is_resized, "the new capacity")

    release = tmp_path / "release"
    blocked = f"until [ -e {release} ]; do sleep 1; done"
    await_report(
        lambda report, _: report.capacity == WORKER, "the registration with the minimum size"
    )
    resize(Size())
    yarn.submit(*shell_job(blocked, 3))
    assert await_report(lambda _, pending: pending, "the job").pending == [Pending(MASTER, 1)]
    resize(MASTER)
    await_report(lambda _, pending: pending == [Pending(WORKER, 3)], "the job's requests")
    resize(LARGEST)
    report = await_report(lambda report, _: report.containers == 4, "the containers").nodes["n_1"]
    assert (report.used, report.protected) == (MASTER + WORKER * 3, MASTER)
    assert (report.masters, report.critical) == (1, 0)

    # Only an urgent call ends containers, even if an earlier call has set the same capacity.
    smaller = MASTER + WORKER * 2
    assert resize(smaller).nodes["n_1"].containers >= 4  # YARN may briefly allocate one too many.
    resize(smaller, is_urgent=True)
    await_report(lambda report, _: report.used == smaller, "YARN to preempt a container")

    # YARN itself would preempt the critical container first, because it is the newest.
    resize(LARGEST)
    critical = yarn.submit(*shell_job(blocked, 1, "-application_tags", "nightly,critical"))
    report = await_report(
        lambda report, _: (report.critical, report.containers) == (1, 5), "the critical container"
    ).nodes["n_1"]
    assert (report.masters, report.protected) == (2, MASTER * 2 + WORKER)
    resize(report.protected + WORKER, is_urgent=True)
    report = await_report(lambda report, _: report.containers == 4, "a container to end").nodes[
        "n_1"
    ]
    assert (report.masters, report.critical) == (2, 1)

    assert not yarn.call("drain", node)
    await_report(lambda report, _: report.capacity == Size(), "the drained node's capacity")
    assert not yarn.call("drain", node)
    release.touch()
    until(lambda: yarn.call("drain", node), "the drain to end")
    assert critical.wait(WAIT_S_MAX) == 0
