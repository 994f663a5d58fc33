"""Stateful sets in a simulated cluster."""

import asyncio
import random
from pathlib import Path

import pytest

from quorate.cli.commands.frameworks.definitions import read_definition
from quorate.testing.agent import run_command
from schedulers.services.scheduler import ServicesScheduler
from schedulers.services.stateful.definition import read_sets
from schedulers.services.stateful.specs import check_specs
from tests.support.effort import effort
from tests.unit.schedulers.services.harness import app_of, scenario, started

SETS = "/v2/quorate/stateful"
VOLUME = {"volumes": [{"containerPath": "data", "persistent": {"size": 100}}]}
COMMANDS = [{"name": "repair", "cmd": "sleep 5"}, {"name": "fail", "cmd": "exit 3"}]


def set_of(set_id="/db", **fields):
    defaults = {
        "instances": 3,
        "container": VOLUME,
        "portDefinitions": [{"name": "peer"}],
        "constraints": [["hostname", "UNIQUE"]],
        "minReadySeconds": 1,
        "commands": COMMANDS,
    }
    return app_of(set_id, **defaults | fields)


def variables(task):
    return {each.name: each.value for each in task.description.environment}


def serving(tasks):
    return [each for each in tasks if each.description.command[-1].startswith("serve")]


def members(cluster):
    return {variables(each)["MEMBER_NAME"]: each for each in serving(cluster.tasks)}


def places(cluster):
    return {
        name: (task.agent.name, variables(task)["PORT_PEER"], task.description.volumes)
        for name, task in members(cluster).items()
    }


def healthy(cluster):
    return sum(each.status.health.name == "PASSING" for each in serving(cluster.tasks))


def watch_kills(cluster):
    """Return a list that receives the number of healthy members after each requested kill."""
    left = []

    def launched(task):
        run_command(task)
        end = task.end

        def counted(state, *arguments, **fields):
            was_healthy = task.is_running and task.status.health.name == "PASSING"
            end(state, *arguments, **fields)
            if was_healthy and state.name == "KILLED":
                left.append(healthy(cluster))

        task.end = counted

    cluster.on_launch = launched
    return left


async def reaches(api, condition, set_id="/db"):
    for _ in range(150):
        if condition(status := await api.get(SETS + set_id)):
            return status
        await asyncio.sleep(2)
    raise AssertionError(status)


async def settles(api, state="running", set_id="/db"):
    return await reaches(api, lambda status: status["state"] == state, set_id)


async def deployed(cluster, replicas=1, **fields):
    api = await started(cluster, replicas)
    await api.call("POST", SETS, set_of(**fields))
    await settles(api)
    return api


@scenario(agents=3)
async def test_members_start_in_order_and_know_all_addresses(cluster):
    api = await deployed(cluster)
    tasks = serving(cluster.launches)
    assert [variables(each)["MEMBER_NAME"] for each in tasks] == ["db-0", "db-1", "db-2"]
    assert all(tasks[at + 1].started_at >= tasks[at].started_at + 2 for at in range(2))
    peers = ",".join(f"{variables(each)['HOST']}:{variables(each)['PORT_PEER']}" for each in tasks)
    assert {variables(each)["MEMBERS_PEER"] for each in tasks} == {peers}
    assert len(cluster.tasks) == len({each.agent.name for each in tasks}) == 3
    listing = (await api.get("/v2/quorate/discovery"))["endpoints"]
    counts = {each["service"]: len(each["backends"]) for each in listing}
    assert counts == {"/db": 3, "/db/db-0": 1, "/db/db-1": 1, "/db/db-2": 1}


@scenario(agents=1)
async def test_failed_member_keeps_its_place_although_other_tasks_start(cluster):
    api = await deployed(cluster, constraints=[], backoffSeconds=20)
    before = places(cluster)
    assert len({port for _, port, _ in before.values()}) == 3
    members(cluster)["db-1"].exit(1)
    assert "db-1 is waiting: backing off" in (await settles(api, "degraded"))["reason"]
    await api.call("POST", "/v2/apps", app_of(cmd="web", instances=4, cpus=0.1))
    await api.call("POST", SETS, set_of("/other", cmd="other", constraints=[], cpus=0.1))
    await settles(api)
    assert places(cluster) == before


@scenario(agents=3)
async def test_restart_waits_while_another_member_is_down(cluster):
    left = watch_kills(cluster)
    api = await deployed(cluster, backoffSeconds=30)
    members(cluster)["db-0"].exit(1)
    await settles(api, "degraded")
    await api.call("POST", f"{SETS}/db::restart", {"member": 2})
    await asyncio.sleep(10)
    reason = "stopping db-2 would leave 1 ready, and the quorum is 2 (not ready: db-0)"
    assert (await api.get(f"{SETS}/db"))["reason"] == reason
    assert left == []
    await settles(api)
    assert left == [2]


@pytest.mark.parametrize("is_forced", [False, True])
@scenario(agents=3)
async def test_kill_waits_if_another_member_fails_during_the_stop_delay(cluster, is_forced):
    left = watch_kills(cluster)
    api = await deployed(cluster, backoffSeconds=30)
    await api.call("POST", f"{SETS}/db::restart", {"member": 2})
    await asyncio.sleep(1)
    members(cluster)["db-0"].exit(1)
    await asyncio.sleep(10)
    reason = "stopping db-2 would leave 1 ready, and the quorum is 2 (not ready: db-0)"
    assert (await api.get(f"{SETS}/db"))["reason"] == reason
    assert left == []
    if is_forced:
        await api.call("POST", f"{SETS}/db::restart?force=true", {"member": 2})
    await settles(api)
    assert left == [1 if is_forced else 2]


@scenario(agents=5)
async def test_scaling_up_during_the_stop_delay_does_not_block_the_restart(cluster):
    api = await deployed(cluster)
    await api.call("POST", f"{SETS}/db::restart", {"member": 2})
    await asyncio.sleep(1)
    await api.call("POST", f"{SETS}/db::scale", {"instances": 5})
    assert (await settles(api))["ready"] == 5


@pytest.mark.parametrize("seed", effort([0, 18], range(30)))
@scenario(agents=5)
async def test_update_keeps_the_quorum_through_crashes_and_failovers(cluster, seed):
    rng, left = random.Random(seed), watch_kills(cluster)
    api = await deployed(cluster, 2, instances=5, quorum=3, startOrder="parallel")
    before = places(cluster)
    await api.call("POST", SETS, set_of(cmd="serve v2", instances=5, quorum=3))
    for _ in range(3):
        await cluster.until(lambda: len(cluster.tasks) == 5)
        await asyncio.sleep(rng.uniform(0, 3))
        cluster.kill((await cluster.leading_replica()).host)
        for task in rng.sample(serving(cluster.tasks), 2):
            task.exit(1)
        cluster.start_replica(ServicesScheduler)
        kills = len(left)
        await asyncio.sleep(0.1)
        del left[kills:]  # These kills were sent before the crashes.
    await settles(api)
    assert left and min(left) >= 3
    assert places(cluster) == before
    assert {each.description.command[-1] for each in cluster.tasks} == {"serve v2"}


@scenario(agents=3)
async def test_bad_update_stops_at_one_member_and_the_old_definition_repairs_it(cluster):
    api = await deployed(cluster)
    before = members(cluster)
    await api.call("POST", SETS, set_of(cmd="exit 1"))
    assert "db-2 is waiting" in (await settles(api, "stalled"))["reason"]
    await api.call("POST", SETS, set_of())
    await settles(api)
    assert [name for name, task in before.items() if not task.is_running] == ["db-2"]


@scenario(agents=3)
async def test_settings_that_do_not_change_the_task_restart_nothing(cluster):
    api = await deployed(cluster)
    before = members(cluster)
    await api.call("POST", SETS, set_of(quorum=1, commands=[], backoffSeconds=100))
    await asyncio.sleep(10)
    assert members(cluster) == before
    before["db-0"].exit(1)
    await asyncio.sleep(50)
    assert "db-0" not in members(cluster)


@scenario(agents=3)
async def test_force_updates_a_set_that_has_lost_its_quorum(cluster):
    api = await deployed(cluster, backoffSeconds=3600, maxLaunchDelaySeconds=3600)
    for name in ("db-0", "db-1"):
        members(cluster)[name].exit(1)
    await reaches(api, lambda status: status["ready"] == 1)
    await api.call("POST", SETS, set_of(cmd="serve v2"))
    await reaches(api, lambda status: "the quorum is 2" in status["reason"])
    await api.call("POST", f"{SETS}?force=true", set_of(cmd="serve v2"))
    assert (await settles(api))["updated"] == 3


@scenario(agents=4)
async def test_dead_member_is_replaced_and_its_peers_learn_the_new_address(cluster):
    api = await deployed(cluster, restartOnMemberChange=True)
    old = members(cluster)["db-1"]
    cluster.kill(old.agent.name)
    old.exit(1)  # The killed agent cannot report this.
    await reaches(api, lambda status: status["members"][1]["state"] == "unreachable")
    refusal = await api.call("POST", f"{SETS}/db::replace", {"member": 0}, 409)
    assert "the quorum is 2 (not ready: db-1)" in refusal["message"]
    await api.call("POST", f"{SETS}/db::replace", {"member": 1})
    await settles(api)
    new = members(cluster)["db-1"]
    assert new.agent is not old.agent and new.description.volumes != old.description.volumes
    assert variables(new)["REPLACED_HOST"] == variables(old)["HOST"]
    assert variables(new)["REPLACED_PORT_PEER"] == variables(old)["PORT_PEER"]
    peers = {variables(each)["MEMBERS_PEER"] for each in members(cluster).values()}
    assert peers == {variables(new)["MEMBERS_PEER"]} != {variables(old)["MEMBERS_PEER"]}


@pytest.mark.parametrize("offered, expected", [("31000-33000", "31999"), ("100-200", "200")])
@scenario(agents=3)
async def test_replacement_keeps_its_ports_if_the_new_agent_has_them(cluster, offered, expected):
    api = await deployed(cluster)
    old = members(cluster)["db-1"]
    assert variables(old)["PORT_PEER"] == "31999"
    cluster.kill(old.agent.name)
    old.exit(1)
    await reaches(api, lambda status: status["members"][1]["state"] == "unreachable")
    added = cluster.add_agent(f"cpus:4;mem:4GiB;disk:4GiB;ports:[{offered}]")
    await asyncio.sleep(0.5)
    await api.call("POST", f"{SETS}/db::replace", {"member": 1})
    await settles(api)
    new = members(cluster)["db-1"]
    assert (new.agent, variables(new)["PORT_PEER"]) == (added, expected)


@scenario(agents=3)
async def test_scaling_keeps_the_volumes_and_removal_deletes_them(cluster):
    api = await deployed(cluster)
    before = places(cluster)
    await api.call("POST", f"{SETS}/db::scale", {"instances": 1})
    states = [each["state"] for each in (await settles(api))["members"]]
    assert states == ["ready", "stopped", "stopped"]
    await api.call("POST", f"{SETS}/db::scale", {"instances": 3})
    await settles(api)
    assert places(cluster) == before
    await api.call("DELETE", f"{SETS}/db")
    await cluster.until(lambda: not cluster.tasks and not any(at.volumes for at in cluster.agents))
    assert await api.get(SETS) == {"sets": []}


@scenario(agents=3)
async def test_command_runs_once_on_each_member_through_a_failover(cluster):
    api = await deployed(cluster, 2)
    before = len(cluster.launches)
    await api.call("POST", f"{SETS}/db::run", {"command": "repair", "arguments": ["a b"]})
    await api.call("POST", f"{SETS}/db::run", {"command": "repair"}, 409)
    await asyncio.sleep(7)
    cluster.kill((await cluster.leading_replica()).host)
    await reaches(api, lambda status: status["run"]["state"] == "succeeded")
    tasks = cluster.launches[before:]
    assert [variables(each)["MEMBER_NAME"] for each in tasks] == ["db-0", "db-1", "db-2"]
    assert all(tasks[at].ended_at <= tasks[at + 1].started_at for at in range(2))
    for task in tasks:
        place = places(cluster)[variables(task)["MEMBER_NAME"]]
        assert (task.agent.name, variables(task)["PORT_PEER"]) == place[:2]
        assert task.description.command[-1] == "a b"


@scenario(agents=3)
async def test_command_ends_at_the_first_failure_or_when_it_is_canceled(cluster):
    api = await deployed(cluster)
    await api.call("POST", f"{SETS}/db::run", {"command": "fail"})
    run = (await reaches(api, lambda status: status["run"]["state"] == "failed"))["run"]
    assert (run["results"][0]["message"], run["pending"]) == (
        "exited with code 3",
        ["db-1", "db-2"],
    )
    await api.call("POST", f"{SETS}/db::run", {"command": "repair"})
    task = await cluster.until(lambda: len(cluster.tasks) == 4 and cluster.launches[-1])
    await api.call("POST", f"{SETS}/db::cancel")
    await asyncio.sleep(20)
    assert task is cluster.launches[-1] and task.status.state.name == "KILLED"


@scenario(agents=3)
async def test_set_starts_after_its_dependency_and_gets_its_addresses(cluster):
    api = await started(cluster)
    await api.call("POST", SETS, [set_of("/app", instances=1, dependencies=["db"]), set_of()])
    await settles(api, set_id="/app")
    running = members(cluster)
    assert running["app-0"].started_at > running["db-1"].started_at + 1
    assert (
        variables(running["app-0"])["DB_MEMBERS_PEER"] == variables(running["db-0"])["MEMBERS_PEER"]
    )
    assert "/app depends on /db" in (await api.call("DELETE", f"{SETS}/db", status=409))["message"]


@scenario(agents=3)
async def test_bad_definitions_name_the_field_and_change_nothing(cluster):
    api = await deployed(cluster)
    await api.call("POST", "/v2/apps", app_of(cmd="web"))
    before, bigger = await api.get(SETS), [{"containerPath": "data", "persistent": {"size": 200}}]
    for definition, field, text in [
        (set_of(quorum=3), "quorum", "no member could ever restart"),
        (set_of(qourum=2), "qourum", "did you mean /quorum?"),
        (set_of(members=2), "members", "instances is the number of members"),
        (set_of(instances=101), "instances", "at most 100 members"),
        (set_of(startOrder="random"), "startOrder", "invalid enum value"),
        (set_of(upgradeStrategy={}), "upgradeStrategy", "use quorum"),
        (set_of(container=None), "container/volumes", "needs a persistent volume"),
        (set_of(container={"volumes": bigger}), "container/volumes", "cannot change"),
        (set_of(portDefinitions=[{"name": "other"}]), "portDefinitions", "cannot change"),
        (set_of(role="other"), "role", "add one with --role"),
        (set_of(commands=[{"name": "a", "cmd": " "}]), "commands(0)/cmd", "is empty"),
        (set_of(commands=[{"name": "a b", "cmd": "true"}]), "commands(0)/name", "ASCII letters"),
        (set_of(commands=COMMANDS[:1] * 2), "commands(1)/name", "defined twice"),
        (set_of(dependencies=["absent"]), "dependencies(0)", "does not exist"),
        (set_of(dependencies=["db"]), "dependencies", "cycle"),
        (set_of("/web"), "id", "a service has this id"),
        (set_of("/new"), "id", "defined twice"),
        (set_of("/large", instances=4), "instances", "only 3 of 4 members fit"),
    ]:
        refusal = await api.call("POST", SETS, [set_of("/new"), definition], 422)
        assert refusal["details"][0]["path"] == f"/(1)/{field}" and text in refusal["message"]
    await api.call("POST", f"{SETS}?dryRun=true", set_of("/new"))
    await api.call("POST", "/v2/apps", app_of("/db"), 409)
    await api.call("POST", f"{SETS}/db::restart", {"member": 3}, 404)
    await api.call("POST", f"{SETS}/db::run", {"command": "absent"}, 404)
    refusal = await api.call("POST", "/v2/quorate/apply", set_of("/new"), 422)
    assert "use `quorate stateful apply`" in refusal["message"]
    assert await api.get(SETS) == before


@pytest.mark.parametrize("name", ["kafka", "cassandra", "storm"])
def test_example_is_valid(name):
    path = Path(__file__).parents[4] / f"examples/stateful/{name}.yaml"
    for definition in read_sets(read_definition(str(path)).value).values():
        assert check_specs(definition, "default").volumes
