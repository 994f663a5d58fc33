"""Schedulers take up the roles in which users submit work, and give up those without work."""

import asyncio

import pytest

from protocol.messages.operator import ListFrameworks, ListTasks
from quorate.testing import simulate
from schedulers.sdk import roles
from tests.compat.schedulers.client import Client

SIZE = {"cpus": 0.1, "mem": 32}
AURORA_TASK = {
    "processes": [{"name": "main", "cmdline": "serve"}],
    "resources": {"cpu": 0.1, "ram": 1 << 20, "disk": 1 << 20},
}
AURORA_JOB = {"cluster": "c", "role": "www", "environment": "prod", "task": AURORA_TASK}
EVERY_SECOND = "R/2020-01-01T00:00:00Z/PT1S"
SUBMISSIONS = {
    "services": lambda name: ("/v2/apps", {"id": name, "cmd": "serve", **SIZE}),
    "cron": lambda name: (
        "/v1/scheduler/jobs",
        [{"name": name, "command": "serve", "schedule": EVERY_SECOND, **SIZE}],
    ),
    "batch": lambda name: ("/v1/jobs", {"jobs": [{"command": "serve", **SIZE}]}),
    "aurora": lambda name: ("/v1/jobs", {"job": AURORA_JOB | {"name": name, "service": True}}),
    "elastic": lambda name: ("/v1/clusters", {"name": name, "kind": "dask"}),
}


async def start(cluster, kind):
    return await Client(cluster, kind, ("default",), takes_up_roles=True).subscribed()


async def submit(client, role, name="work"):
    """Submit a workload that names no role, as a user who has logged in to `role`."""
    return await client.send("POST", *SUBMISSIONS[client.kind](name), {"quorate-role": role})


async def subscribed_roles(cluster):
    [view] = (await cluster.ask(ListFrameworks())).frameworks
    return set(view.roles)


@pytest.mark.parametrize("kind", SUBMISSIONS)
def test_work_runs_in_the_role_of_the_login_which_survives_a_failover(kind):
    async def scenario(cluster):
        client = await start(cluster, kind)
        response = await submit(client, "web/prod")
        assert response.is_success, response.text
        await cluster.until(lambda: cluster.tasks)
        wanted = set(client.scheduler.framework_roles("web/prod"))
        assert (await cluster.ask(ListTasks())).tasks[0].role in wanted
        before = await subscribed_roles(cluster)
        assert wanted < before

        cluster.kill(client.leader.host)
        loaded = []
        await Client(
            cluster,
            kind,
            ("default",),
            lambda scheduler: loaded.append(set(scheduler.term.framework.roles)),
            takes_up_roles=True,
        ).subscribed()
        assert loaded == [before]
        assert await subscribed_roles(cluster) == before
        assert "web/prod" in (await cluster.scheduler()).roles_in_use()

    simulate(scenario, agents=1)


def test_fixed_list_takes_up_nothing_and_prefers_a_listed_role_of_the_login():
    async def scenario(cluster):
        client = await Client(cluster, "services", ("web", "data")).subscribed()
        assert (await submit(client, "data", "a")).json()["role"] == "data"
        assert (await submit(client, "other", "b")).is_success
        assert client.scheduler.role_of_set("/b") == "web"
        refused = await client.send("POST", "/v2/apps", {"id": "c", "cmd": "x", "role": "other"})
        assert refused.status_code == 422
        assert await subscribed_roles(cluster) == {"web", "data"}

    simulate(scenario, agents=1)


def test_work_of_a_fixed_list_keeps_running_without_the_list():
    async def scenario(cluster):
        client = await Client(cluster, "services", ("web", "data")).subscribed()
        await submit(client, "web", "a")
        await submit(client, "data", "b")
        await cluster.until(lambda: len(cluster.tasks) == 2)
        cluster.kill(client.leader.host)
        await start(cluster, "services")
        for task in cluster.tasks:
            task.exit(1)
        await cluster.until(lambda: len(cluster.launches) == 4)
        assert await subscribed_roles(cluster) == {"default", "web", "data"}

    simulate(scenario, agents=1)


def test_role_is_given_up_only_when_it_has_no_work(monkeypatch):
    monkeypatch.setattr(roles, "IDLE_S", roles.SWEEP_S)

    async def scenario(cluster):
        client = await start(cluster, "batch")
        await submit(client, "web")
        too_large = {"command": "serve", "cpus": 1000, "role": "data"}
        await client.call("POST", "/v1/jobs", {"jobs": [too_large]})
        await client.call("POST", "/v1/cancel", {"ids": [1]})
        await asyncio.sleep(3 * roles.SWEEP_S)
        assert await subscribed_roles(cluster) == {"default", "data"}

    simulate(scenario, agents=1)


@pytest.mark.parametrize(("kind", "teams"), [("batch", 31), ("aurora", 15)])
def test_idle_role_makes_room_at_the_limit_of_the_masters(kind, teams):
    async def scenario(cluster):
        client = await start(cluster, kind)
        await client.scheduler.term.roles.take_up("idle")
        for number in range(1, teams):
            assert (await submit(client, f"team{number}", f"job{number}")).is_success
        await asyncio.sleep(roles.GRACE_S + 1)
        assert (await submit(client, "new", "new")).is_success
        refused = await submit(client, "late", "late")
        assert refused.status_code == 409
        assert f"already serves {teams + 1} roles" in refused.text
        served = await subscribed_roles(cluster)
        assert len(served) == 32
        assert not any(each.startswith(("idle", "late")) for each in served)

    simulate(scenario, agents=0)


def test_one_team_cannot_fill_the_list_with_its_sub_roles():
    async def scenario(cluster):
        client = await start(cluster, "batch")
        for number in range(roles.FAMILY_ROLES_MAX):
            assert (await submit(client, f"web/{number}")).is_success
        assert "24 roles within web" in (await submit(client, "web/more")).text
        assert (await submit(client, "data")).is_success
        invalid = await submit(client, "a//b")
        assert (invalid.status_code, "is not valid" in invalid.text) == (400, True)

    simulate(scenario, agents=0)
