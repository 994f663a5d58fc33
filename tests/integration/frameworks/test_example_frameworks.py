"""The programs in examples/frameworks, run by a developer on a secure cluster of two agents."""

import ast
import asyncio
import math
import os
import random
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from protocol.model.task import is_ended
from tests.support.clusters import COMMAND_S_MAX, wait_for
from tests.support.secure_cluster import add_user, secure_cluster

EXAMPLES = Path(__file__).parents[3] / "examples/frameworks"
# Each copy sends its rank to the next address in the list.
RING = """
import os, socket, sys, time
rank, addresses = int(sys.argv[1]), [each.split(":") for each in sys.argv[2].split(",")]
server = socket.create_server((os.environ["HOSTS"].split(",")[rank], int(os.environ["PORT"])))
while True:
    try:
        socket.create_connection(addresses[(rank + 1) % len(addresses)]).send(b"%d" % rank)
        break
    except ConnectionRefusedError:
        time.sleep(0.05)
print("received", server.accept()[0].recv(9).decode())
print(os.environ["QUORATE_AGENT_ID"], file=sys.stderr)
"""
long = pytest.mark.long


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("examples")
    with secure_cluster(directory, agents=2, resources="cpus:1;mem:1GiB;disk:1GiB") as up:
        yield up


@pytest.fixture(scope="module")
def developer(cluster):
    return add_user(cluster, "data-team", "developer", "default")


@pytest.fixture
def start(cluster, developer):
    """Start an example. After the test, none of its tasks may remain."""
    environment = cluster.environment() | {"QUORATE_CREDENTIALS": developer.credentials}
    programs = []

    def start(name, *arguments):
        words = [sys.executable, EXAMPLES / f"{name}.py", *map(str, arguments)]
        pipes = dict.fromkeys(("stdout", "stderr"), subprocess.PIPE)
        programs.append(subprocess.Popen(words, text=True, env=environment, **pipes))
        return programs[-1]

    yield start
    for program in programs:
        with program:
            program.kill()
    wait_for(lambda: not active_tasks(cluster), "the example's tasks to end")


def finish(program, status=0):
    output, errors = program.communicate(timeout=COMMAND_S_MAX)
    assert program.returncode == status, errors
    return output.splitlines(), errors


def active_tasks(cluster):
    views = asyncio.run(cluster.embedded.list_tasks())
    return [view.status for view in views if not is_ended(view.status.state)]


def kill_at_start(cluster, name):
    """Kill a task's process as soon as it runs."""
    [pid] = wait_for(
        lambda: [each.pid for each in active_tasks(cluster) if each.task_id == name and each.pid],
        f"{name} to run",
    )
    os.kill(pid, signal.SIGKILL)


def write_edges(path, edges):
    path.write_text("".join(f"{a} {b} {length}\n" for a, b, length in edges))
    return path


@pytest.mark.parametrize("name", ["genetic", "shortest_paths", "host_list"])
def test_example_is_short_and_imports_only_the_public_sdk(name):
    text = (EXAMPLES / f"{name}.py").read_text()
    nodes = list(ast.walk(ast.parse(text)))
    modules = {node.module for node in nodes if isinstance(node, ast.ImportFrom)}
    modules |= {each.name for node in nodes if isinstance(node, ast.Import) for each in node.names}
    assert {each for each in modules if each.split(".")[0] not in sys.stdlib_module_names} == {
        "quorate"
    }
    assert len(text.splitlines()) < 200


def test_genetic_algorithm_finds_the_shortest_tour_and_reuses_its_executors(start, cluster):
    lines, _ = finish(start("genetic", "--cities", 16, "--islands", 2, "--epochs", 4))
    optimum = f"{32 * math.sin(math.pi / 16):.4f}"
    assert lines[3:5] == [f"epoch 4: {optimum}", f"optimum: {optimum}"]
    assert sorted(map(int, lines[5].split()[1:])) == list(range(16))
    views = asyncio.run(cluster.embedded.list_tasks(is_all=True))
    latest = [view.status for view in views if view.status.task_id == "evolver-1"][-1]
    names = [v.status.task_id for v in views if v.status.framework_id == latest.framework_id]
    assert sum(name.startswith("island") for name in names) == 8
    assert sum(name.startswith("evolver") for name in names) <= 4


@long
def test_genetic_algorithm_has_the_same_result_after_a_killed_executor(start, cluster):
    arguments = ("genetic", "--cities", 100, "--islands", 2, "--epochs", 2)
    expected, _ = finish(start(*arguments))
    wait_for(lambda: not active_tasks(cluster), "the first run's tasks to end")
    program = start(*arguments)
    kill_at_start(cluster, "evolver-1")
    lines, errors = finish(program)
    assert lines == expected
    assert "retrying island-1" in errors


def test_shortest_paths_across_two_agents_match_a_sequential_computation(start, tmp_path):
    rng = random.Random(1)
    edges = [(rng.randrange(200), rng.randrange(200), rng.randrange(50)) for _ in range(500)]
    expected = {edges[0][0]: 0}
    for _ in range(200):
        for a, b, length in edges:
            if a in expected:
                expected[b] = min(expected.get(b, math.inf), expected[a] + length)
    assert 100 < len(expected) < 200
    file = write_edges(tmp_path / "edges", edges)
    lines, _ = finish(start("shortest_paths", file, edges[0][0], "--peers", 3))
    assert sorted(lines) == sorted(f"{vertex} {length}" for vertex, length in expected.items())


@long
def test_shortest_paths_reads_the_example_graph(start):
    lines, _ = finish(start("shortest_paths", EXAMPLES / "roads.txt", "depot"))
    assert lines == ["bridge 2", "depot 0", "harbour 10", "market 6", "mill 5"]


@long
def test_shortest_paths_fails_when_a_peer_is_killed(start, cluster, tmp_path):
    chain = write_edges(tmp_path / "edges", [(n, n + 1, 1) for n in range(7_000)])
    program = start("shortest_paths", chain, 0)
    kill_at_start(cluster, "peer-1")
    lines, errors = finish(program, 1)
    assert (lines, "is FAILED" in errors, errors.count("\n")) == ([], True, 1), errors


@long
@pytest.mark.parametrize(
    ("edges", "message"),
    [
        ([(0, 1, 1), (1, 2, -1)], "edges:2: expected FROM TO LENGTH"),
        ([(0, n, 1) for n in range(10_000)], "at most 65536 are allowed"),
    ],
)
def test_shortest_paths_refuses_a_bad_or_oversized_graph(start, tmp_path, edges, message):
    _, errors = finish(start("shortest_paths", write_edges(tmp_path / "edges", edges), 0), 1)
    assert (message in errors, errors.count("\n")) == (True, 1), errors


def test_host_list_lets_copies_on_different_agents_reach_each_other(start):
    command = ("$QUORATE_PYTHON", "-c", RING, "{rank}", "{addresses}")
    lines, errors = finish(start("host_list", "-nl", 2, "--", *command))
    assert sorted(lines) == ["[0] received 1", "[1] received 0"]
    assert len({line.split()[1] for line in errors.splitlines()}) == 2


@long
def test_host_list_ends_with_the_status_of_a_failed_copy(start):
    script = "[ {rank} = 0 ] && exec sleep 600; echo failing; exit 7"
    lines, errors = finish(start("host_list", "--", "sh", "-c", script), 7)
    assert (lines, "rank-1 is FAILED" in errors) == (["[1] failing"], True)


@long
def test_host_list_gives_up_without_enough_agents(start):
    _, errors = finish(start("host_list", "-nl", 3, "--wait", 10, "true"), 1)
    assert "fewer than 3 agents had room" in errors


@long
def test_interrupted_host_list_leaves_no_task(start):
    program = start("host_list", "--", "sh", "-c", "echo ready; exec sleep 600")
    assert "ready" in program.stdout.readline()
    program.send_signal(signal.SIGINT)
    finish(program, 130)
