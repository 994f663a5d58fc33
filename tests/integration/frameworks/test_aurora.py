"""`quorate aurora` with real tasks, on a cluster with TLS and access rules."""

import json
import os
import re
import socket
import tempfile
import urllib.request
from pathlib import Path

import dns.exception
import dns.message
import dns.query
import pytest

from tests.support.clusters import wait_for
from tests.support.images import build, files_of
from tests.support.rootfs import make_root
from tests.support.secure_cluster import add_user, quorate_as, secure_cluster

EXAMPLE = str(Path(__file__).parents[3] / "examples/aurora/hello.aurora")
PROD = "devcluster/web-team/prod"
IMAGE_JOB = """
jobs = [Job(cluster='devcluster', role='web-team', environment='prod',
            task=SimpleTask('image', 'cat /marker; echo $GREETING')(
                resources=Resources(cpu=1, ram=MB, disk=MB)),
            container=Docker(image='oci:{{layout}}:1', parameters=[
                Parameter(name='env', value='GREETING=instance {{mesos.instance}}')]))]
"""
SLEEPERS = """
def service(name, command, cpu, **fields):
    task = SimpleTask('main', command)(resources=Resources(cpu=cpu, ram=MB, disk=MB))
    return Service(cluster='devcluster', role='web-team', name=name, task=task, **fields)

jobs = [
    service('nine', 'test {{mesos.instance}} != {{broken}} && exec sleep 3600', 0.3,
            environment='prod', instances=9,
            update_config=UpdateConfig(watch_secs='{{watch}}', batch_size='{{batch}}')),
    service('experiment', 'exec sleep 3600', 2, environment='devel', instances=2),
    service('shop', 'exec sleep 3600', 2, environment='prod', production=True),
]
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("aurora")
    with secure_cluster(directory, task_ports_from=24_700) as up:
        flags = ("--listen", "127.0.0.1:0", "--principal", "scheduler", "--role", "web-team")
        up.start("aurora", "serve", "--lease", "30", "--preemption-delay", "1", *flags)
        wait_for(lambda: up.quorate("aurora", "job", "list").returncode == 0, "the scheduler")
        yield up


@pytest.fixture
def sleepers(tmp_path):
    (tmp_path / "sleepers.aurora").write_text(SLEEPERS)
    return str(tmp_path / "sleepers.aurora")


def aurora(cluster, *arguments):
    ran = cluster.quorate("aurora", *arguments)
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran.stdout


def instances(cluster, key):
    return json.loads(aurora(cluster, "job", "status", key, "-o", "json"))["instances"]


def page(instance):
    with urllib.request.urlopen(f"http://127.0.0.1:{instance['ports']['http']}/") as response:
        return response.read().decode().strip()


def test_a_service_survives_an_agent_restart_and_stops_through_its_life_cycle(cluster):
    key = f"{PROD}/hello"
    aurora(cluster, "job", "create", key, EXAMPLE, "--wait-until", "RUNNING")
    before = instances(cluster, key)
    assert list(map(page, before)) == ["Hello from instance 0", "Hello from instance 1"]
    cluster.embedded.agents[0].kill()
    assert page(before[0]) == "Hello from instance 0"
    cluster.settle()
    wait_for(lambda: instances(cluster, key) == before, "the same tasks")
    aurora(cluster, "job", "kill", key)
    output = cluster.quorate("logs", before[0]["task_id"]).stdout
    assert "stopping after /quitquitquit\ngoodbye\n" in output


@pytest.mark.long
def test_a_service_is_announced_updated_and_restarted(cluster):
    key = f"{PROD}/hello"
    aurora(cluster, "update", "start", key, EXAMPLE, "--wait")
    aurora(cluster, "update", "start", f"{key}/1", EXAMPLE, "--bind", "greeting=Hi", "--wait")
    before = instances(cluster, key)
    assert list(map(page, before)) == ["Hello from instance 0", "Hi from instance 1"]
    aurora(cluster, "job", "restart", f"{key}/0", "--watch-secs", "0")
    after = instances(cluster, key)
    assert (after[0]["task_id"] != before[0]["task_id"], after[1]) == (True, before[1])
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    cluster.start("service", "discover", "--scheduler", "aurora", "--dns", f"127.0.0.1:{port}")
    query = dns.message.make_query("_http._tcp.hello.prod.web-team.devcluster.quorate", "SRV")

    def announced():
        try:
            answer = dns.query.udp(query, "127.0.0.1", 1, port).answer
        except (dns.exception.Timeout, OSError):
            return None
        return {record.port for records in answer for record in records}

    assert wait_for(announced, "DNS records") == {each["ports"]["http"] for each in after}
    aurora(cluster, "job", "kill", key)


@pytest.mark.long
def test_batch_and_cron_jobs_run_within_the_access_rules(cluster):
    owner = add_user(cluster, "web-team", "developer", "web-team")
    viewer = add_user(cluster, "data-team", "viewer", "web-team")
    create = ("aurora", "job", "create", f"{PROD}/report", EXAMPLE, "--wait-until", "FINISHED")
    assert "`run`" in quorate_as(cluster, viewer, *create).stderr
    ran = quorate_as(cluster, owner, *create)
    assert ran.returncode == 0, ran.stderr
    task_id = instances(cluster, f"{PROD}/report")[1]["task_id"]
    assert "report 1 at" in cluster.quorate("logs", task_id).stdout
    key = f"{PROD}/nightly"
    refusal = cluster.quorate("aurora", "job", "create", key, EXAMPLE).stderr
    assert re.search(r"hello.aurora line \d+: cron_schedule: this is a cron job", refusal)
    assert "T02:00:00Z" in aurora(cluster, "cron", "schedule", key, EXAMPLE)
    aurora(cluster, "cron", "start", key)
    wait_for(lambda: instances(cluster, key)[0]["state"] == "FINISHED", "the run")
    assert "`kill`" in quorate_as(cluster, viewer, "aurora", "cron", "deschedule", key).stderr
    aurora(cluster, "cron", "deschedule", key)


@pytest.mark.long
def test_an_update_that_fails_at_the_eighth_instance_rolls_back(cluster, sleepers):
    key, start = f"{PROD}/nine", ("update", "start", f"{PROD}/nine", sleepers, "--wait")
    aurora(cluster, *start, "--bind", "broken=none", "--bind", "watch=0", "--bind", "batch=9")
    before = instances(cluster, key)
    cluster.start("aurora", *start, "--bind", "broken=7", "--bind", "watch=10", "--bind", "batch=1")

    def latest():
        return json.loads(aurora(cluster, "update", "info", key, "-o", "json"))

    def steps(verb):
        texts = (each["text"] for each in latest()["events"])
        return [
            int(found[1]) for text in texts if (found := re.match(rf"instance (\d): {verb}", text))
        ]

    for count in range(1, 9):
        wait_for(lambda count=count: len(steps("updating")) >= count, "the next update")
    for count in range(1, 9):
        wait_for(lambda count=count: len(steps("rolling back")) >= count, "the next rollback")
    wait_for(lambda: latest()["status"] == "ROLLED_BACK", "the end of the rollback")
    assert steps("updating") == steps("rolling back")[::-1] == list(range(8))
    after = instances(cluster, key)
    assert ({each["version"] for each in after}, after[8]) == ({before[0]["version"]}, before[8])
    aurora(cluster, "job", "kill", key)


@pytest.mark.long
def test_a_production_job_preempts_a_development_job(cluster, sleepers):
    keys = ("devcluster/web-team/devel/experiment", f"{PROD}/shop")
    for key in keys:
        aurora(cluster, "job", "create", key, sleepers, "--wait-until", "RUNNING")
    assert sorted(each["state"] for each in instances(cluster, keys[0])) == ["PENDING", "RUNNING"]
    for key in keys:
        aurora(cluster, "job", "kill", key)


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="images need root")
def test_the_executor_runs_in_an_image_without_python(cluster, tmp_path):
    files = files_of(make_root(tmp_path / "root")) | {"marker": b"inside the image\n"}
    (tmp_path / "image.aurora").write_text(IMAGE_JOB)
    key, path = f"{PROD}/image", str(tmp_path / "image.aurora")
    with tempfile.TemporaryDirectory() as layout:
        os.chmod(layout, 0o755)  # The task's user must be able to read the image.
        build(Path(layout), [files])
        binding = f"layout={layout}"
        aurora(cluster, "job", "create", key, path, "--bind", binding, "--wait-until", "FINISHED")
    output = cluster.quorate("logs", instances(cluster, key)[0]["task_id"]).stdout
    assert output == "inside the image\ninstance 0\n"
