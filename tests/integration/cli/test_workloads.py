"""`quorate workload list`, and workload names in `logs`, `exec` and `explain`, with real tasks."""

import asyncio
import json
import socket

import pytest

from quorate.cli.commands.explain import explain
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.commands.task.logs import LogOptions
from quorate.cli.commands.workload import queries
from quorate.cli.commands.workload.listing import print_workloads
from quorate.cli.commands.workload.names import find_workload
from quorate.cli.commands.workload.tasks import (
    choose_running_task,
    print_previous_log,
    print_workload_logs,
)
from quorate.cli.target import CommandError, MisuseError
from tests.support.clusters import wait_for
from tests.support.secure_cluster import add_user, quorate_as, secure_cluster

# The first launch fails, and the second one keeps running.
CRASH_ONCE = "if mkdir {}; then echo crashed; exit 3; fi; echo recovered; exec sleep 600"


def client_of(cluster, name):
    target = cluster.embedded.target
    masters = ",".join(target.masters)
    return SchedulerClient(SchedulerTarget(name, name, "", masters, target.credentials))


def row_of(cluster, name):
    return find_workload(cluster.embedded.target, name).workload


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("workloads")
    with secure_cluster(directory) as up:
        asyncio.run(up.embedded.start_schedulers(["services", "cron", "batch"]))
        services, cron, batch = (client_of(up, name) for name in ("services", "cron", "batch"))
        crash = CRASH_ONCE.format("data/started")
        volume = {"volumes": [{"containerPath": "data", "persistent": {"size": 16}}]}
        for app in (
            {"id": "/web", "cmd": crash, "role": "shop", "container": volume},
            {"id": "/report", "cmd": "true", "cpus": 64},
        ):
            services.request(
                "POST", "/v2/apps", {"mem": 32, "cpus": 0.1} | app, query={"force": "true"}
            )
        retry = "echo attempt $CHRONOS_JOB_RUN_ATTEMPT; test $CHRONOS_JOB_RUN_ATTEMPT = 1"
        job = {"name": "report", "schedule": "30 2 29 2 *", "command": retry, "mem": 32}
        cron.request("POST", "/v1/scheduler/iso8601", job | {"retries": 1, "retryDelay": "1s"})
        cron.request("PUT", "/v1/scheduler/job/report")
        batch.request("POST", "/v1/jobs", {"jobs": [{"name": "sum", "command": "echo 42"}]})
        wait_for(lambda: (row := row_of(up, "web")).restarts and row.running, "the restart")
        wait_for(lambda: row_of(up, "sum").is_ended, "the batch job")
        wait_for(lambda: row_of(up, "cron:report").state == "idle", "the run")
        yield up


def listed(capsys, target, kinds=(), roles=(), is_all=False):
    print_workloads(target, kinds, roles, "name", is_all=is_all)
    return capsys.readouterr().out.split()


def test_list_shows_each_kind_with_counts_and_reasons(cluster):
    rows = {each["id"]: each for each in cluster.ask("workload", "list", "-a")}
    assert list(rows) == ["service:/report", "service:/web", "cron:report", "batch:1"]
    web = rows["service:/web"]
    assert [web[key] for key in ("role", "running", "wanted", "restarts")] == ["shop", 1, 1, 1]
    assert "cpus" in rows["service:/report"]["reason"]
    assert rows["cron:report"]["restarts"] == 1
    assert (rows["batch:1"]["state"], rows["batch:1"]["alias"]) == ("succeeded", "sum")


def test_list_filters_by_kind_and_role(cluster, capsys):
    target = cluster.embedded.target
    assert listed(capsys, target, ["cron,batch"]) == ["cron:report"]
    assert listed(capsys, target, roles=["shop"]) == ["service:/web"]
    print_workloads(target, ["batch"], [], "table", is_all=True)
    assert capsys.readouterr().out.splitlines()[1].split()[:3] == ["1", "(sum)", "batch"]
    with pytest.raises(MisuseError, match="'job' is not one of service, stateful, cron"):
        listed(capsys, target, ["job"])


def test_team_sees_and_enters_only_its_own_workloads(cluster, capsys):
    user = add_user(cluster, "shop-team", "developer", "shop")
    print_workloads(user, [], [], "name", is_all=True)
    assert capsys.readouterr() == ("service:/web\n", "")
    assert find_workload(user, "report") is None
    ran = quorate_as(cluster, user, "exec", "web", "ls", "data")
    assert (ran.returncode, ran.stdout) == (0, "started\n"), ran.stderr


def test_logs_take_a_name(cluster, capfd):
    ran = cluster.quorate("logs", "-f", "sum")
    assert (ran.returncode, ran.stdout.partition("| ")[2]) == (0, "42\n"), ran.stderr
    target = cluster.embedded.target
    print_workload_logs(target, find_workload(target, "cron:report"), LogOptions())
    assert capfd.readouterr().out.partition("| ")[2] == "attempt 1\n"


def test_previous_reads_the_task_that_failed_last(cluster, capfd):
    ran = cluster.quorate("logs", "--previous", "/web")
    assert (ran.returncode, ran.stdout) == (0, "crashed\n"), ran.stderr
    print_previous_log(cluster.embedded.target, "cron:report", LogOptions())
    assert capfd.readouterr().out == "attempt 0\n"
    with pytest.raises(CommandError, match="batch:1 has no failed task"):
        print_previous_log(cluster.embedded.target, "sum", LogOptions())


def test_waiting_workload_is_explained(cluster, capsys):
    target = cluster.embedded.target
    explain(target, "/report", "json")
    state, waiting = json.loads(capsys.readouterr().out)
    assert "0 of 1 running" in state["text"]
    assert "cpus" in waiting["text"]
    with pytest.raises(CommandError, match=r"service:/report has no running task; .*cpus"):
        choose_running_task(target, find_workload(target, "/report"))


def test_ambiguous_and_unknown_names_are_refused(cluster):
    with pytest.raises(CommandError, match="name one of\n  service:/report\n  cron:report"):
        explain(cluster.embedded.target, "report", "table")
    with pytest.raises(CommandError, match="no framework, role or task is named absent"):
        explain(cluster.embedded.target, "absent", "table")


def test_old_scheduler_causes_a_warning(cluster, capsys, monkeypatch):
    monkeypatch.setattr(queries, "WORKLOADS_PATH", "/quorate/unknown-route")
    print_workloads(cluster.embedded.target, ["cron"], [], "json", is_all=False)
    out, err = capsys.readouterr()
    assert json.loads(out) == []
    assert "scheduler cron are missing: it is too old" in err


def test_unreachable_scheduler_causes_a_warning(cluster, capsys, monkeypatch):
    find_endpoint = queries.find_endpoint
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))

        async def misdirect(masters, view, target):
            found = await find_endpoint(masters, view, target)
            url = f"https://127.0.0.1:{closed.getsockname()[1]}"
            return found._replace(url=url) if view.name == "services" else found

        monkeypatch.setattr(queries, "find_endpoint", misdirect)
        print_workloads(cluster.embedded.target, [], [], "name", is_all=False)
    out, err = capsys.readouterr()
    assert out == "cron:report\n"
    assert "scheduler services are missing" in err
