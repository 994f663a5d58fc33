"""`quorate cron` and the PyPI client chronos-python, on a real master and a real agent."""

import asyncio
import gc
from pathlib import Path

import chronos
import pytest

from protocol.credentials import load_credentials
from protocol.messages.values import TaskDescription, TaskState
from protocol.model.start_deadline import start_by_label
from protocol.resources import parse_resources
from quorate.cli.commands.frameworks.discovery import find_scheduler
from quorate.cli.commands.frameworks.options import SchedulerTarget
from schedulers.identity import Framework
from schedulers.sdk import DeclarativeScheduler, InstanceSpec, Replica
from tests.support.clusters import WAIT_S_MAX, running_cluster, wait_for

PIPELINE = Path(__file__).parents[3] / "examples/jobs/pipeline.yaml"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(1, 1, tmp_path_factory.mktemp("cron")) as started:
        started.start("cron", "serve", "--listen", "127.0.0.1:0")
        wait_for(lambda: started.ask("frameworks"), "the scheduler")
        yield started


def cron(cluster, *arguments, status=0):
    ran = cluster.quorate("cron", *arguments)
    assert ran.returncode == status, ran.stderr
    return ran.stderr if status else ran.stdout


def test_example_pipeline(cluster):
    assert cron(cluster, "apply", str(PIPELINE)).count(" created\n") == 4
    assert cron(cluster, "run", "extract", "--wait").endswith("succeeded\n")

    def finished():
        return [each for each in cluster.ask("cron", "history", "report") if each["ended"]]

    run = wait_for(finished, "the report")[0]
    assert (run["state"], run["trigger"]) == ("succeeded", "parents")
    assert cluster.quorate("logs", run["taskId"]).stdout == "the report is ready\n"
    assert "30 2 * * * Europe/Berlin" in cron(cluster, "list")
    assert {"extract", "report"} < set(cron(cluster, "list", "-o", "name").splitlines())
    assert "30 2 * * * Europe/Berlin" in cron(cluster, "list", "-o", "wide")
    assert "succeeded, 0 failed, 0 missed" in cron(cluster, "status", "count-words")
    assert cron(cluster, "graph").splitlines()[-1].split()[:2] == ["3", "report"]
    assert "--children" in cron(cluster, "remove", "extract", status=1)
    cron(cluster, "remove", "extract", "--children", "delete")


def test_errors_reach_the_command_line(cluster, tmp_path):
    path = tmp_path / "job.toml"
    job = '[[jobs]]\nname = "exit"\ncommand = "exit $1"\nretries = 0\nschedule = "{}"\n'
    path.write_text(job.format("nightly"))
    refusal = cron(cluster, "apply", str(path), status=1)
    assert f"{path} line 5: jobs[0].schedule: expected" in refusal
    path.write_text(job.format("R0//"))
    cron(cluster, "apply", str(path))
    assert "exited with code 7" in cron(cluster, "run", "--wait", "exit", "7", status=1)
    cron(cluster, "remove", "exit")


# The client leaves its sockets to the garbage collector.
@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_chronos_python(cluster, monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    target = cluster.embedded.target
    address = find_scheduler(SchedulerTarget("cron", "cron"), target).url.partition("://")[2]
    with pytest.raises(chronos.ChronosAPIError):
        chronos.connect(address).list()
    secret = load_credentials(target.credentials).secret_of("operator")
    client = chronos.connect(address, username="operator", password=secret)
    assert client.scheduler_graph()
    job = {"command": "true", "owner": "ops@example.org", "disabled": False, "mem": 32}
    client.add(job | {"name": "first", "schedule": "R/2999-01-01T00:00:00Z/PT24H"})
    client.add(job | {"name": "second", "parents": ["first"]})
    client.update(client.search(name="SEC")[0] | {"command": "echo updated"})
    client.run("first")
    wait_for(lambda: client.search(command="updated")[0]["successCount"], "the dependent job")
    assert {"first", "second"} <= {each["name"] for each in client.list()}
    assert client.job_stat("first")["histogram"]["count"] == 1
    assert "link,first,second" in client.scheduler_graph()
    for name in ("99th", "98th", "95th", "75th", "median", "mean"):
        ranked = getattr(client, f"scheduler_stat_{name}")()
        assert "first" in {each["jobNameLabel"] for each in ranked}
    assert client.metrics()["counters"]["runs.succeeded"]["count"] >= 2
    with pytest.raises(chronos.ChronosAPIError):
        client.add(job | {"name": "bad", "schedule": "never"})
    client.delete_tasks("first")
    client.delete("second")
    client.delete("first")
    assert not client.search(name="first")
    gc.collect()


def test_agent_drops_a_launch_after_its_start_deadline(cluster):
    target, resources = cluster.embedded.target, parse_resources("cpus:0.1;mem:32MiB")
    task = TaskDescription(command=("true",), resources=resources, labels=(start_by_label(1),))
    statuses = asyncio.Queue()

    class Late(DeclarativeScheduler):
        def started(self):
            self.instances.declare("late", InstanceSpec((task,), restarts=False))

        def instance_changed(self, before, after):
            if after.last:
                statuses.put_nowait(after.last.status)

    async def main():
        credentials = load_credentials(target.credentials)
        framework = Framework("late", ",".join(target.masters), credentials=credentials)
        running = asyncio.ensure_future(Replica(framework, Late).run())
        try:
            return await asyncio.wait_for(statuses.get(), WAIT_S_MAX)
        finally:
            running.cancel()
            await asyncio.wait([running])

    status = asyncio.run(main())
    assert status.state == TaskState.DROPPED and "start deadline" in status.message


def test_apply_warns_of_a_one_time_job_whose_time_is_past(cluster, tmp_path):
    path = tmp_path / "job.yaml"
    path.write_text("{name: migrate, command: 'true', schedule: 'R1/2020-06-01T12:00:00Z/'}")
    applied = cluster.quorate("cron", "apply", str(path))
    assert (applied.returncode, applied.stdout) == (0, "migrate created\n")
    assert "migrate will not run: its only time had passed" in applied.stderr
    cron(cluster, "remove", "migrate")
