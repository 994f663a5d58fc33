"""Real Dask on a real cluster with TLS and access rules, through `quorate elastic`."""

import json
import os
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.support.clusters import WAIT_S_MAX, wait_for
from tests.support.dask import dask_home
from tests.support.secure_cluster import add_user, quorate_as, secure_cluster

EXAMPLE = Path(__file__).parents[3] / "examples/elastic/dask.yaml"
HOST = "127.0.0.2"  # As on a real agent, Dask does not listen on 127.0.0.1.
# Scattered data cannot be computed again, so it survives only if a leaving worker hands it over.
# The tasks keep arriving until the test closes standard input.
LOAD = """
import select, sys, time
from distributed import Client

client = Client()
client.wait_for_workers(2)
workers = list(client.scheduler_info()["workers"])
scattered = [client.scatter(n, workers=[workers[n % 2]]) for n in range(20)]
print("loaded", flush=True)
squares = []
while not select.select([sys.stdin], [], [], 0.04)[0]:
    squares.append(client.submit(lambda n: time.sleep(0.1) or n * n, len(squares)))
    if len(squares) > 20:
        squares[-20].result()
assert client.gather(squares) == [n * n for n in range(len(squares))]
assert client.gather(scattered) == list(range(20))
print(len(client.scheduler_info()["workers"]), "worker has all results")
"""
FIRST_RESULT = """
from distributed import Client
client = Client()
print(client.submit(sum, client.map(abs, range(100))).result())
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    settings = (f"agents.listen={HOST}:0", f"agents.advertise={HOST}")
    with secure_cluster(tmp_path_factory.mktemp("dask"), settings=settings) as up:
        flags = ("--listen", "127.0.0.1:0", "--principal", "scheduler", "--role", "data")
        up.start("elastic", "serve", "--lease", "30", *flags)
        wait_for(lambda: up.quorate("elastic", "list").returncode == 0, "the control plane")
        yield up


def definition_file(directory, name, **changes):
    definition = yaml.safe_load(EXAMPLE.read_text()) | {"name": name} | changes
    path = directory / f"{name}.yaml"
    path.write_text(yaml.safe_dump(definition))
    return str(path)


def elastic(cluster, *arguments):
    ran = cluster.quorate("elastic", *arguments)
    assert ran.returncode == 0, ran.stderr
    return ran.stdout


def start_client(program, **variables):
    return subprocess.Popen(
        [dask_home() / "bin/python", "-c", program],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=os.environ | variables,
    )


def test_no_result_is_lost_when_dask_is_flexed_down_under_load(cluster, tmp_path):
    fields = {"home": str(dask_home()), "scaling": {"automatic": False}}
    created = elastic(cluster, "create", definition_file(tmp_path, "fixed", **fields))
    address = created.splitlines()[1].removeprefix("scheduler: ")
    elastic(cluster, "flex", "fixed", "up", "2")
    with start_client(LOAD, DASK_SCHEDULER_ADDRESS=address) as client:
        try:
            assert client.stdout.readline() == "loaded\n"
            assert elastic(cluster, "flex", "fixed", "down", "--wait", "100s").endswith(
                "draining\n"
            )
            assert client.communicate(timeout=WAIT_S_MAX)[0] == "1 worker has all results\n"
        finally:
            client.kill()
    assert elastic(cluster, "remove", "fixed") == "fixed removed\n"


@pytest.mark.long
def test_workers_start_for_waiting_tasks_and_leave_when_idle(cluster, tmp_path):
    fields = {"home": str(dask_home()), "scaling": {"starve_s": 0, "idle_s": "2s"}}
    elastic(cluster, "create", definition_file(tmp_path, "auto", **fields))
    assert elastic(cluster, "address", "auto").startswith(f"tcp://{HOST}:")
    elastic(cluster, "config", "auto", str(tmp_path / "client"))
    with start_client(FIRST_RESULT, DASK_CONFIG=str(tmp_path / "client")) as client:
        try:
            assert client.communicate(timeout=WAIT_S_MAX)[0] == "4950\n"
        finally:
            client.kill()
    status = ("status", "auto", "-o", "json")
    wait_for(lambda: not json.loads(elastic(cluster, *status))["nodes"], "the workers to leave")

    node = elastic(cluster, "flex", "auto", "up", "--wait", "100s").split()[0]
    assert f"{node}  worker" in elastic(cluster, "status", "auto")
    assert "replaces it" in elastic(cluster, "resize", "auto", node, "--profile", "small")
    wait_for(
        lambda: (
            [each["profile"] for each in json.loads(elastic(cluster, *status))["nodes"]]
            == ["small"]
        ),
        "the replacement",
    )

    viewer, outsider = (
        add_user(cluster, "auditor", "viewer"),
        add_user(cluster, "web-team", "developer", "web"),
    )
    assert "auto" in quorate_as(cluster, viewer, "elastic", "list").stdout
    for arguments in (
        ("flex", "auto", "up"),
        ("remove", "auto"),
        ("config", "auto", str(tmp_path)),
    ):
        assert "lacks" in quorate_as(cluster, viewer, "elastic", *arguments).stderr
    assert quorate_as(cluster, outsider, "elastic", "status", "auto").returncode != 0
    elastic(cluster, "remove", "auto")


@pytest.mark.long
def test_workers_leave_a_full_cluster_for_a_service_and_return_afterwards(cluster, tmp_path):
    def worker_states():
        nodes = json.loads(elastic(cluster, "status", "full", "-o", "json"))["nodes"]
        return sorted(each["state"] for each in nodes)

    flags = ("--listen", "127.0.0.1:0", "--principal", "scheduler", "--role", "web")
    cluster.start("service", "serve", "--lease", "30", *flags)
    fields = {"home": str(dask_home()), "profiles": {"worker": {"cpus": 1.5, "mem": "400MiB"}}}
    elastic(cluster, "create", definition_file(tmp_path, "full", **fields))
    elastic(cluster, "flex", "full", "up", "2", "--wait", "100s")
    (tmp_path / "web.yaml").write_text("{id: web, cmd: sleep 1000, cpus: 1, mem: 64, instances: 2}")
    applied = cluster.quorate("service", "apply", str(tmp_path / "web.yaml"))
    assert applied.returncode == 0, applied.stderr
    wait_for(lambda: worker_states() == ["pending", "running"], "one worker to leave")
    assert cluster.quorate("service", "remove", "web", "--yes").returncode == 0
    wait_for(lambda: worker_states() == ["running", "running"], "the worker to return")
    elastic(cluster, "remove", "full")


@pytest.mark.long
def test_missing_installation_is_named_and_leaves_nothing(cluster, tmp_path):
    ran = cluster.quorate("elastic", "create", definition_file(tmp_path, "absent", home="/absent"))
    assert ran.returncode == 1
    assert "there is no Python at /absent/bin/python; set home to an environment" in ran.stderr
    assert "absent" not in elastic(cluster, "list", "-o", "name")
