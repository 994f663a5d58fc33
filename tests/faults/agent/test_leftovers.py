"""What a cluster leaves behind: nothing, while it runs and when it was stopped."""

import asyncio
import os
import socket
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from agent.containerizer.host_features import name_tree
from agent.tasks.secret_copies import find_tmpfs
from protocol.messages.agent import KeepVolumes, Launch, LaunchTasks
from protocol.messages.values import (
    Container,
    Image,
    Mount,
    Network,
    PublishedPort,
    TaskDescription,
    TaskState,
    Volume,
)
from protocol.resources import parse_resources
from quorate.cli.dev.cluster import EmbeddedCluster
from tests.faults.harness.cluster import (
    count_descriptors,
    find_leftovers,
    list_mounts,
    staged,
    until,
)
from tests.faults.programs.batch_scheduler import Crowd, Stream, driving, introduce
from tests.support.containers import find_groups, find_processes
from tests.support.netns import Outside, run_apart
from tests.support.rootfs import make_root
from tests.support.scripted_master import AgentProcess, ScriptedMaster, cluster

WARM_UP, TASKS, TASKS_LONG = 60, 200, 2000
STOPPED_TASKS = 30
AT_ONCE, ROUNDS, ROUNDS_LONG = 8, 5, 100
PORT = 31000
KEPT = {"sandboxes", "cache", "log"}  # for a while, and within bounds
SAME_MIN = 50  # looks, so that passing things have passed


@pytest.mark.long
def test_many_short_tasks_leave_nothing(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    """Ten times as many with `--long`."""
    tasks = TASKS_LONG if request.config.getoption("--long") else TASKS

    async def scene(cluster: EmbeddedCluster) -> None:
        await run_tasks(cluster, "warm-up", WARM_UP)
        await quiet(cluster)
        before = await settled(partial(take_stock, cluster))
        await run_tasks(cluster, "counted", tasks)
        print(f"descriptors, launchers and groups after {WARM_UP} tasks: {before}")
        try:
            await until(lambda: is_no_more(take_stock(cluster), before), "as before")
        finally:
            print(f"and after {tasks} more: {take_stock(cluster)}")

    with staged(tmp_path / "cluster", masters=3, agents=1) as cluster:
        asyncio.run(scene(cluster))


def test_stopped_cluster_leaves_nothing(tmp_path: Path) -> None:
    """Tasks of all kinds still run when it is told to stop."""
    trees = "for each in 1 2 3; do (setsid sleep 1000 &) ; done; sleep 1000"
    cluster = EmbeddedCluster(3, 2, tmp_path / "cluster", resources="cpus:4;mem:4GiB")
    before = list_mounts(tmp_path)

    async def scene() -> None:
        await cluster.start()
        try:
            crowd = Crowd()
            framework = introduce(cluster, "left", failover_timeout_s=600.0)
            async with driving(framework, crowd, failover=True) as driver:
                tasks = {f"tree-{number}": trees for number in range(STOPPED_TASKS)}
                crowd.submit(driver, tasks)
                await crowd.pids(list(tasks))
        finally:
            await cluster.stop()

    asyncio.run(scene())
    assert find_leftovers(cluster) == []
    assert list_mounts(tmp_path) == before


@pytest.mark.long
def test_tasks_of_all_kinds_leave_nothing(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    """With networks, images, volumes and secrets; twenty times as many with `--long`."""
    rounds = ROUNDS_LONG if request.config.getoption("--long") else ROUNDS
    work_dir, secrets = tmp_path / "work", tmp_path / "secrets"
    secrets.mkdir(mode=0o700)
    (secrets / "key").write_text("secret")
    root = make_root(tmp_path / "root")

    async def scene() -> None:
        settings = ("--set", f"secrets_dir={secrets}", "--set", f"allow=path:{root}")
        async with cluster(work_dir, "--backend", "native", *settings) as (master, agent):
            await master.registration()
            master.send(KeepVolumes((Volume("data", 5, size_bytes=1 << 20, is_shared=True),)))
            await run_kinds(master, root, range(1, 1 + AT_ONCE))
            before = await settled(partial(take_inventory, work_dir, agent))
            await run_kinds(master, root, range(1 + AT_ONCE, 1 + (1 + rounds) * AT_ONCE))
            try:
                await until(
                    lambda: is_no_more(take_inventory(work_dir, agent), before), "as before"
                )
            finally:
                print(f"before: {before}\nafter: {take_inventory(work_dir, agent)}")

    def body(outside: Outside) -> None:
        asyncio.run(scene())

    run_apart(body)


async def run_kinds(master: ScriptedMaster, root: Path, launches: range) -> None:
    """Run a task for each launch, a few at a time, of one kind after the other."""
    for first in launches[::AT_ONCE]:
        some = range(first, first + AT_ONCE)
        tasks = tuple(Launch(number, "f1", "web", describe_kind(number, root)) for number in some)
        master.send(LaunchTasks(tasks))
        for number in some:
            end = await master.end(number)
            assert end.state is TaskState.FINISHED, end
            master.acknowledge(end)


def describe_kind(number: int, root: Path) -> TaskDescription:
    port = PORT + number % AT_ONCE
    network = Network(is_own=True, published=(PublishedPort(80, port),))
    container, volumes = (
        (Container(network=network), ()),
        (Container(image=Image(f"dir:{root}"), secrets=("key",)), ()),
        (Container(), (Mount("data", "data"),)),
        (Container(network=network, image=Image(f"dir:{root}")), (Mount("data", "data"),)),
    )[number % 4]
    return TaskDescription(
        task_id=f"t{number}",
        command=("/bin/sh", "-c", "echo here > file"),
        resources=parse_resources(f"cpus:0.1;mem:64MiB;ports:[{port}-{port}]"),
        container=container,
        volumes=volumes,
    )


def take_inventory(work_dir: Path, agent: AgentProcess) -> dict[str, int]:
    """Return how much of everything an agent holds, and has left on its machine."""
    assert agent.process is not None
    trees = [os.walk(path) for path in work_dir.iterdir() if path.name not in KEPT]
    memory = Path(find_tmpfs()).glob(f"quorate-*/{name_tree(str(work_dir))}/*")
    return {
        "descriptors": count_descriptors(agent.process.pid),
        "interfaces": len(socket.if_nameindex()),
        "files": sum(len(found) for tree in trees for _, *names in tree for found in names),
        "secrets": len(list(memory)),
        "mounts": len(list_mounts(work_dir)),
        **take_stock_of_containers(work_dir),
    }


async def run_tasks(cluster: EmbeddedCluster, name: str, count: int) -> None:
    """Run so many short tasks, a few at a time."""
    stream = Stream(cluster, name, width=8)
    async with driving(introduce(cluster, "stream"), stream):
        for some in (*range(TASKS, count, TASKS), count):  # patience is for so many
            await until(partial(stream.has_ended, some), f"{some} tasks have run")
        await stream.dry_up()
    stream.check_ledger()


async def quiet(cluster: EmbeddedCluster) -> None:
    """Return once no container is left."""
    containers = cluster.directory / "a1" / "containers"

    def is_quiet() -> bool:
        return not [name for name in os.listdir(containers) if name.isdecimal()]

    await until(is_quiet, "no container is left")


async def settled(take: Callable[[], dict[str, int]]) -> dict[str, int]:
    """Return the stock once it has stayed the same: links closed, spare supervisors forked."""
    stocks: list[dict[str, int]] = []

    def has_settled() -> bool:
        stocks.append(take())
        return len(stocks) > SAME_MIN and stocks[-SAME_MIN:] == [stocks[-1]] * SAME_MIN

    await until(has_settled, "the stock stays the same")
    return stocks[-1]


def take_stock(cluster: EmbeddedCluster) -> dict[str, int]:
    """Return how much of everything the cluster holds."""
    found = {child.name: count_descriptors(child.pid) for child in cluster.children}
    return found | take_stock_of_containers(cluster.directory / "a1")


def take_stock_of_containers(work_dir: Path) -> dict[str, int]:
    others = [line for line in find_processes(str(work_dir)) if "launcher.py" in line]
    launchers = sorted(int(line.split()[0]) for line in others)
    return {
        "launcher": max((count_descriptors(pid) for pid in launchers), default=0),
        "launchers and spares": len(launchers),
        "groups": len(find_groups(work_dir)),
        "mounts": len(list_mounts(work_dir)),
        "files of containers": len(list((work_dir / "containers").iterdir())),
    }


def is_no_more(now: dict[str, int], before: dict[str, int]) -> bool:
    return all(count <= before[name] for name, count in now.items())
