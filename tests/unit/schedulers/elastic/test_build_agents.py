"""Pools of single-use agents follow mocks of Jenkins and GitLab, in a simulated cluster."""

import asyncio
import os
import subprocess
from pathlib import Path

import httpx
import pytest

from protocol.messages.operator import ListFrameworks
from quorate.cli.commands.frameworks import definitions
from quorate.testing import simulate
from schedulers.elastic.adapters.adapter import Node
from schedulers.elastic.adapters.registry import find_adapter, make_adapter
from schedulers.elastic.sizes import Size
from schedulers.elastic.validation import read_definition
from tests.support.ci_servers import TOKEN, GitLab, Jenkins
from tests.unit.schedulers.elastic.harness import Elastic, count_tasks, start_service

SERVERS = {"jenkins": Jenkins, "gitlab": GitLab}
SETTINGS = {"jenkins": {"user": "admin"}, "gitlab": {"projects": ["team/app", 2]}}
LABELS = {"one": "linux", "three": ["linux", "big"]}

both = pytest.mark.parametrize("kind", SERVERS)


def settings_of(kind, **changes):
    return {"url": "http://ci/", "token": TOKEN, "labels": LABELS} | SETTINGS[kind] | changes


async def start_pool(cluster, kind, **scaling):
    server = SERVERS[kind]()

    def start_agent(task):
        variables = {each.name: each.value for each in task.description.environment}
        if secret := variables.get("JENKINS_SECRET") or variables.get("CI_SERVER_TOKEN"):
            task.after(2, lambda: server.connect(task.task_id.partition(".")[0], secret))

    cluster.on_launch = start_agent
    elastic = await Elastic(cluster, httpx.MockTransport(server.handle)).start()
    await elastic.create(kind=kind, settings=settings_of(kind), scaling=scaling)
    return elastic, server


def finish(cluster, server, build):
    server.finish(build)
    if isinstance(server, GitLab):  # Its runner exits after one job.
        server.agents[build.agent].is_connected = False
        next(task for task in cluster.tasks if task.task_id.startswith(build.agent)).exit(0)


@both
def test_each_build_gets_a_new_agent_and_an_idle_pool_holds_nothing(kind):
    async def scenario(cluster):
        elastic, server = await start_pool(cluster, kind, max_nodes=3, idle_s=600)
        builds = [server.submit("linux", "big", project=2)]
        builds += [server.submit("linux") for _ in range(4)]
        foreign = server.submit("windows")
        while unfinished := [each for each in builds if not each.is_done]:
            await cluster.until(lambda: any(each.agent for each in unfinished))
            await asyncio.sleep(3)
            assert len(cluster.tasks) <= 3
            finish(cluster, server, next(each for each in unfinished if each.agent))
            if len(unfinished) == 5:
                await elastic.fail_over()
        await cluster.until(lambda: not cluster.tasks and not server.agents, 20)
        assert len({each.agent for each in builds}) == len(cluster.launches) == 5
        assert sorted(Size.of(t.description.resources).cpus for t in cluster.launches) == [
            1
        ] * 4 + [3]
        assert not foreign.agent
        (view,) = (await cluster.ask(ListFrameworks(with_wants=True))).frameworks
        assert (view.tasks, view.offers, view.wants) == (0, 0, ())
        assert (await elastic.status())["failure"] is None

    simulate(scenario, agents=2)


@both
def test_agent_of_a_cancelled_build_is_removed_and_a_running_build_is_never_interrupted(kind):
    async def scenario(cluster):
        elastic, server = await start_pool(cluster, kind)
        running, cancelled = server.submit("linux", "big"), server.submit("linux")
        await cluster.until(lambda: len(cluster.tasks) == 2)
        server.builds.remove(cancelled)
        await cluster.until(lambda: list(server.agents) == [running.agent])
        (await start_service(cluster))(3)
        await asyncio.sleep(10)
        assert (len(elastic.nodes()), count_tasks(cluster, "services")) == (1, 1)

    simulate(scenario, agents=1)


@both
def test_refused_token_is_reported_and_no_token_is_shown(kind):
    async def scenario(cluster):
        elastic = await Elastic(cluster, httpx.MockTransport(SERVERS[kind]().handle)).start()
        body = {"name": "pool", "kind": kind, "settings": settings_of(kind, token="old", labels={})}
        await elastic.call("POST", "/v1/clusters", body)
        await asyncio.sleep(3)
        status = await elastic.status()
        assert status["state"] == "unreachable"
        assert "check settings.token" in status["problems"][0]
        assert status["definition"]["settings"]["token"] == "[hidden]"

    simulate(scenario, agents=1)


@both
def test_settings_that_the_server_refuses_do_not_replace_those_of_a_pool(kind):
    async def scenario(cluster):
        elastic, server = await start_pool(cluster, kind)
        body = {"name": "pool", "kind": kind, "settings": settings_of(kind, token="old", labels={})}
        response = await elastic.http.post("/v1/clusters", json=body)
        assert response.status_code == 400
        assert "settings.token" in response.text and "keeps its current definition" in response.text
        build = server.submit("linux")
        await cluster.until(lambda: build.agent, 20)
        body["settings"]["token"] = TOKEN
        assert (await elastic.call("POST", "/v1/clusters", body))["change"] == "updated"

    simulate(scenario, agents=1)


@both
def test_example_definition_serves_its_label(kind):
    path = Path(__file__).parents[4] / f"examples/elastic/{kind}.yaml"
    body = definitions.read_definition(str(path)).value
    adapter = make_adapter(find_adapter(kind), read_definition(body), None)
    assert adapter.profile_for(["linux"]) == "regular"
    assert adapter.default_capacity == Size(1, 1024)


def run_agent(kind, directory, home):
    """Run a node's command, with programs that print their arguments in place of the real ones."""
    body = {"name": "pool", "kind": kind, "home": home, "settings": settings_of(kind)}
    adapter = make_adapter(find_adapter(kind), read_definition(body), None)
    node = Node("pool-1", "one", Size(), Size(), None, {"secret": "s3cret", "token": "s3cret"})
    program = adapter.node_program(node)
    (directory / "bin").mkdir()
    (directory / "agent.jar").touch()
    for name in ("bin/java", "gitlab-runner"):
        (directory / name).write_text('#!/bin/sh\necho "$@"\n')
        (directory / name).chmod(0o755)
    variables = {"PATH": os.defpath, "JAVA_HOME": str(directory), **program.environment}
    return subprocess.run(
        program.command, cwd=directory, env=variables, capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize(
    ("kind", "expected"),
    [
        ("jenkins", "-jar ./agent.jar -url http://ci/ -secret @.secret -workDir {0} -name pool-1"),
        ("gitlab", "run-single --executor shell --max-builds 1 --builds-dir {0}/builds"),
    ],
)
def test_agent_program_gets_its_secret_outside_its_arguments(kind, expected, tmp_path):
    ran = run_agent(kind, tmp_path, ".")
    assert ran.stdout.startswith(expected.format(tmp_path))
    assert "s3cret" not in ran.stdout


@both
def test_missing_agent_program_names_the_remedy(kind, tmp_path):
    ran = run_agent(kind, tmp_path, "/absent")
    assert ran.returncode == 127
    assert "there is no /absent/" in ran.stderr
    assert "home" in ran.stderr
