"""Clusters follow their work, yield to services and survive faults, in a simulated cluster."""

import asyncio

import httpx

from protocol.messages.operator import Done, DrainAgent, SetPolicy
from protocol.messages.values import TaskReason
from quorate.testing import simulate
from schedulers.sdk.http import make_app
from schedulers.services.api.routes import ROUTES
from schedulers.services.scheduler import ServicesScheduler
from tests.unit.schedulers.elastic.harness import PROFILES, Elastic, count_tasks, start_service


async def busy_cluster(cluster, containers=6, **scaling):
    elastic = await Elastic(cluster).start()
    await elastic.create(scaling=scaling)
    elastic.system.waiting = containers
    await cluster.until(lambda: elastic.system.running == containers)
    return elastic


def test_cluster_grows_from_no_nodes_and_releases_everything_when_idle():
    async def scenario(cluster):
        elastic = await busy_cluster(cluster)
        assert elastic.cpus() == [3, 3]
        elastic.system.finish()
        await cluster.until(lambda: not elastic.nodes())
        assert [task.description.name for task in cluster.tasks] == ["pool-head"]
        assert len(cluster.launches) == 3
        assert not elastic.system.overcommitted

    simulate(scenario, agents=2)


def test_nodes_shrink_in_place_for_a_service_and_grow_back():
    async def scenario(cluster):
        elastic = await busy_cluster(cluster)
        system, tasks = elastic.system, elastic.nodes()
        scale = await start_service(cluster)
        scale(3)
        await cluster.until(lambda: count_tasks(cluster, "services") == 3)
        await asyncio.sleep(15)
        assert system.running == 3
        assert system.evictions == 3
        scale(0)
        await cluster.until(lambda: system.running == 6)
        assert elastic.nodes() == tasks
        assert not system.overcommitted

    simulate(scenario, agents=2)


def test_services_scheduler_counts_only_the_nodes_that_yield_to_it_as_free():
    async def scenario(cluster):
        await busy_cluster(cluster, 3)
        statuses = []
        for name in ("other", "services"):
            replica = cluster.start_replica(ServicesScheduler, cluster.framework(name))
            await cluster.until(
                lambda each=replica: each.scheduler and each.scheduler.is_subscribed
            )
            transport = httpx.ASGITransport(make_app(replica.replica, ROUTES))
            http = httpx.AsyncClient(transport=transport, base_url="http://services")
            app = {"id": "web", "cmd": "serve", "cpus": 1, "mem": 64, "instances": 2}
            statuses.append((await http.post("/v2/apps", json=app)).status_code)
        assert statuses == [422, 201]
        await cluster.until(lambda: len(cluster.tasks) == 4)

    simulate(scenario, agents=1)


def test_nothing_is_given_up_for_other_frameworks_or_for_a_task_that_cannot_fit():
    async def scenario(cluster):
        elastic = await busy_cluster(cluster)
        elastic.system.masters = set(elastic.system.containers)
        (await start_service(cluster, "batch"))(2)
        (await start_service(cluster))(1, "cpus:3.5;mem:128MiB")
        await asyncio.sleep(15)
        assert elastic.cpus() == [3, 3]
        assert elastic.system.evictions == 0

    simulate(scenario, agents=2)


def test_starving_work_preempts_in_order_to_grow_a_node():
    async def scenario(cluster):
        assert isinstance(await cluster.ask(SetPolicy(role="yarn", reclaims=True)), Done)
        elastic = await Elastic(cluster, roles=("yarn",)).start()
        await elastic.create()
        await elastic.flex("up", profile="zero")
        await cluster.until(elastic.nodes)
        (await start_service(cluster, "batch", "batch", is_preemptible=True))(3)
        await cluster.until(lambda: count_tasks(cluster, "batch") == 3)
        elastic.system.waiting = 1
        await cluster.until(lambda: elastic.system.running == 1)
        assert [t.status.reason for t in cluster.launches if not t.is_running] == [
            TaskReason.PREEMPTED
        ]

    simulate(scenario, agents=1)


def test_starving_work_preempts_when_a_node_lacks_only_cpus():
    async def scenario(cluster):
        assert isinstance(await cluster.ask(SetPolicy(role="yarn", reclaims=True)), Done)
        elastic = await Elastic(cluster, roles=("yarn",)).start()
        await elastic.create(profiles={"memory": {"cpus": 0, "mem": 512}, **PROFILES})
        await elastic.flex("up", profile="memory")
        await cluster.until(elastic.nodes)
        (await start_service(cluster, "batch", "batch", is_preemptible=True))(3)
        await cluster.until(lambda: count_tasks(cluster, "batch") == 3)
        elastic.system.waiting = 1
        await cluster.until(lambda: elastic.system.running == 1)
        assert count_tasks(cluster, "batch") == 2

    simulate(scenario, agents=1)


def test_flexing_down_spares_the_node_with_an_application_master():
    async def scenario(cluster):
        elastic = await busy_cluster(cluster, 4, max_profile="three")
        system = elastic.system
        least, most = sorted(system.containers, key=system.containers.get)
        system.masters = {least}
        await asyncio.sleep(2)
        assert await elastic.flex("down") == [most]
        await asyncio.sleep(5)
        assert system.task_of(most), "its containers are still running"
        system.containers[most] = 0
        await cluster.until(lambda: not system.task_of(most))
        assert system.task_of(least)

    simulate(scenario, agents=2)


def test_manual_node_stays_is_resized_in_place_and_is_replaced_after_a_failure():
    async def scenario(cluster):
        elastic = await Elastic(cluster).start()
        await elastic.create()
        (name,) = await elastic.flex("up", profile="three")
        await asyncio.sleep(20)
        (task,) = elastic.nodes()
        task.used_mem_bytes = 1 << 30
        await elastic.call("PUT", f"/v1/clusters/pool/nodes/{name}", {"profile": "one"})
        await cluster.until(lambda: task.status.resize_refused)
        task.used_mem_bytes = 0
        await cluster.until(lambda: elastic.cpus() == [1])
        task.exit(3)
        await cluster.until(lambda: elastic.scheduler.clusters["pool"].record.failure)
        assert (await elastic.status())["failure"]["message"] == "exited with code 3"
        await cluster.until(lambda: elastic.cpus() == [1])

    simulate(scenario, agents=1)


def test_new_leader_keeps_the_nodes_and_their_sizes():
    async def scenario(cluster):
        elastic = await busy_cluster(cluster)
        await elastic.fail_over()
        await asyncio.sleep(5)
        assert (await elastic.status())["capacity"] == {"cpus": 6, "mem": 3072}
        assert (len(cluster.launches), elastic.system.running) == (3, 6)
        await elastic.call("DELETE", "/v1/clusters/pool")
        await cluster.until(lambda: not cluster.tasks and not elastic.scheduler.clusters)

    simulate(scenario, agents=2)


def test_nodes_stay_while_the_system_does_not_answer():
    async def scenario(cluster):
        elastic = await busy_cluster(cluster, 1, join_s=5)
        elastic.system.is_down = True
        await asyncio.sleep(20)
        status = await elastic.status()
        assert (status["state"], status["problems"]) == ("unreachable", ["the system is down"])
        assert len(elastic.nodes()) == 1

    simulate(scenario, agents=1)


def test_nodes_follow_a_head_that_moved():
    async def scenario(cluster):
        elastic = await Elastic(cluster).start()
        await elastic.create()
        (head,) = cluster.tasks
        agent = cluster.add_agent()
        await cluster.until(lambda: agent.is_registered)
        other = agent.name
        await elastic.flex("up", constraints=[f"hostname LIKE {other}"])
        await cluster.until(elastic.nodes)
        await cluster.ask(DrainAgent(agent_id=head.agent.name, deadline_ns=10**9))
        await cluster.until(
            lambda: [other in t.description.command[1] for t in elastic.nodes()] == [1]
        )

    simulate(scenario, agents=1)
