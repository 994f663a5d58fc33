"""`quorate capacity fit` and `simulate` on a real cluster that enforces its rules."""

import json

import pytest

from tests.support.clusters import wait_for
from tests.support.secure_cluster import add_user, quorate_as, secure_cluster

SHAPE = ("--cpus", "1.5", "--mem", "64MiB")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with secure_cluster(tmp_path_factory.mktemp("what-if"), agents=2) as up:
        yield up


def ask(cluster, *arguments):
    ran = cluster.quorate("capacity", *arguments, "-o", "json")
    assert (ran.returncode, ran.stderr) == (0, "")
    return json.loads(ran.stdout)


def test_simulate_without_tasks_gives_no_figure(cluster):
    ran = cluster.quorate("capacity", "simulate", "--since", "1ms")
    assert (ran.returncode, ran.stdout) == (1, "")
    assert "too little history: no task was launched from" in ran.stderr


def test_replay_has_the_real_queue_and_more_agents_remove_it(cluster):
    ran = cluster.quorate("run", "--role", "data", "-n", "6", "--cpus", "4", "--", "sleep", "1")
    assert ran.returncode == 0, ran.stderr
    result = ask(cluster, "simulate", "--since", "1h", "--add-agents", "4")
    recorded, replayed, changed = (
        result[case]["roles"]["data"] for case in ("recorded", "replayed", "changed")
    )
    assert recorded["tasks"] == replayed["tasks"] == 6
    assert min(recorded["max_s"], replayed["max_s"]) >= 2  # The last two wait for two rounds.
    assert changed["max_s"] < 0.1
    table = cluster.quorate("capacity", "simulate", "--limit", "data=cpus:1").stdout
    assert "data changed 6 - - - - 6" in " ".join(table.split())
    assert "6 tasks cannot start, because quotas" in table


def test_that_many_tasks_run_and_one_more_waits(cluster):
    assert ask(cluster, "fit", *SHAPE)["fits"] == 4
    cluster.run("full", "sleep 600", "-n", "5", *SHAPE)

    def running():
        return sum(each["state"].lower() == "running" for each in cluster.ask("task", "list"))

    wait_for(lambda: running() == 4, "four running tasks")
    table = cluster.quorate("capacity", "fit", *SHAPE).stdout
    assert table.startswith("0 more tasks fit in the role default.\n")
    assert "Fragmentation strands cpus 2, mem 3.8GiB" in table
    assert "waiting to launch 1 task" in table
    agent = cluster.ask("agent", "list")[0]["agent_id"]
    result = ask(cluster, "fit", "--without", f"agent={agent}")
    assert (result["fits"], result["displaced"]["without_room"]) == (0, 2)
    assert running() == 4
    cluster.end_runs()


def test_both_commands_need_a_view_of_the_whole_cluster(cluster):
    developer = add_user(cluster, "web-team", "developer", "web")
    for command in ("fit", "simulate"):
        ran = quorate_as(cluster, developer, "capacity", command)
        assert (ran.returncode, ran.stdout) == (1, "")
        assert "view" in ran.stderr


def test_invalid_flag_is_misuse(cluster):
    ran = cluster.quorate("capacity", "simulate", "--weight", "data")
    assert ran.returncode == 2
    assert ran.stderr == "quorate: --weight: 'data' is not of the form web=2\n"
