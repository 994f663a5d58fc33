"""`quorate scheduler` on a secured cluster: new teams, restarts, discovery and its own end."""

import asyncio
import os
import signal
from dataclasses import replace
from pathlib import Path

import httpx
import pytest

from protocol import contexts
from protocol.messages.operator import ListFrameworks, ListTasks
from quorate.cli.client import fetch_list
from quorate.cli.commands.deploy.cluster_checks import check_cluster
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.schedulers.kinds import KINDS
from tests.support.clusters import wait_for
from tests.support.secure_cluster import add_user, secure_cluster

VOLUME = {"volumes": [{"containerPath": "data", "persistent": {"size": 16}}]}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with secure_cluster(tmp_path_factory.mktemp("supervisor"), has_metrics=True) as running:
        asyncio.run(running.embedded.start_schedulers())
        yield running


def client_of(user, name):
    masters = ",".join(user.masters)
    return SchedulerClient(SchedulerTarget(KINDS[name].group, name, "", masters, user.credentials))


def children_of(cluster):
    """Return the PID of each kind's process."""
    pid = cluster.embedded.schedulers["scheduler"].pid
    pids = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    return {Path(f"/proc/{each}/comm").read_text()[2:-1]: int(each) for each in pids}


def is_running(pid):
    try:
        return bool(Path(f"/proc/{pid}/cmdline").read_bytes())
    except OSError:
        return False


def test_new_team_keeps_data_in_a_sub_role_of_its_login_without_a_restart(
    cluster, tmp_path, monkeypatch
):
    before = children_of(cluster)
    user = add_user(cluster, "web-team", "developer,reserve,volume", "web")
    monkeypatch.setenv("HOME", str(tmp_path))
    context = contexts.Context("web", user.masters, "web-team", "web/prod")
    contexts.save_context(context, Path(user.credentials).read_text())
    services = client_of(replace(user, credentials=context.credentials), "services")
    assert services.get("/v2/apps") == {"apps": []}

    app = {"id": "/db", "cmd": "touch data/rows && sleep 600", "mem": 32, "container": VOLUME}
    services.request("POST", "/v2/apps", app)

    def running():
        tasks = asyncio.run(fetch_list(user, ListTasks()))
        return [each.role for each in tasks if each.status.state.name == "RUNNING"]

    assert wait_for(running, "the service to run") == ["web/prod"]
    with pytest.raises(ApiError, match="lacks the permission `run` in role data"):
        services.request("POST", "/v2/apps", app | {"id": "/other", "role": "data"})
    views = asyncio.run(fetch_list(cluster.embedded.target, ListFrameworks()))
    assert [each.roles for each in views if each.name == "services"] == [("default", "web/prod")]
    assert children_of(cluster) == before


def test_principal_without_a_rule_is_refused(cluster):
    login = tuple(Path(add_user(cluster, "stranger").credentials).read_text().split()[:2])
    services = client_of(cluster.embedded.target, "services")
    services.get("/v2/apps")
    url = services.url.replace("https:", "http:")
    assert httpx.get(f"{url}/v2/apps", auth=login, trust_env=False, timeout=60).status_code == 403


def test_masters_list_the_metrics_of_every_kind(cluster):
    embedded = cluster.embedded
    with httpx.Client(trust_env=False, timeout=60) as http:

        def listed():
            groups = http.get(f"http://{embedded.master_metrics[0]}/discovery/schedulers").json()
            found = {each["labels"]["__meta_quorate_scheduler"]: each["targets"] for each in groups}
            return len(found) == len(KINDS) and found

        for name, [address] in wait_for(listed, "all replicas to be listed").items():
            assert address == embedded.scheduler_addresses[name].metrics
            assert f'"{name}"' in http.get(f"http://{address}/metrics").text


def test_child_is_restarted_alone_and_all_end_with_a_killed_supervisor(cluster):
    before = children_of(cluster)
    assert before.keys() == KINDS.keys()
    os.kill(before["services"], signal.SIGKILL)
    assert "apps" in client_of(cluster.embedded.target, "services").get("/v2/apps")
    after = children_of(cluster)
    assert [name for name in KINDS if after[name] != before[name]] == ["services"]

    os.kill(after["cron"], signal.SIGSTOP)  # A child that hangs must end too.
    cluster.embedded.schedulers["scheduler"].kill()
    wait_for(lambda: not any(map(is_running, after.values())), "the children to end")

    def errors():
        [report, *_] = asyncio.run(check_cluster(cluster.embedded.target))
        return [each.text for each in report.checks if each.status == "error"]

    assert wait_for(errors, "doctor to notice")[0].startswith("no replica is running: ")
