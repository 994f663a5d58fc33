"""Placement, batch and cron jobs, tiers, drains and discovery in a simulated cluster."""

import asyncio
from collections import Counter
from dataclasses import replace

import httpx
import pytest

from agent.rpc.master_session import Session
from protocol.messages.operator import Done, DrainAgent, SetPolicy, SetQuota
from protocol.messages.values import Quantity, TaskDescription, TaskReason
from quorate import DeclarativeScheduler, InstanceSpec, parse_resources, simulate
from tests.unit.schedulers.aurora.harness import Aurora, command_of, commands, job, plan_of


def hosts_of(cluster, command):
    return sorted(t.agent.name for t in cluster.tasks if command_of(t).split()[0] == command)


def test_a_production_job_preempts_a_development_job():
    async def scenario(cluster):
        aurora = await Aurora(cluster).start()
        await aurora.create(job("dev", "dev", cpu=1, instances=8, environment="devel"))
        await aurora.create(job("more", "more", cpu=1, instances=2), waits=False)
        await asyncio.sleep(20)
        assert len(cluster.launches) == 8  # Equal ranks do not preempt each other.
        await aurora.create(job("shop", "shop", cpu=2, production=True, role="data-team"))
        assert (len(hosts_of(cluster, "dev")), len(hosts_of(cluster, "shop"))) == (6, 1)
        await asyncio.sleep(20)
        assert len(cluster.launches) == 9  # The waiting instances did not take the freed room.
        await aurora.call("POST", "more/kill", {})
        await aurora.call("POST", "/v1/jobs/c/data-team/prod/shop/kill", {})
        await cluster.until(lambda: len(hosts_of(cluster, "dev")) == 8)

    simulate(scenario, agents=2)


def test_a_priority_preempts_only_within_its_role_and_takes_the_lowest_first():
    async def scenario(cluster):
        aurora = await Aurora(cluster).start()
        await aurora.create(job("low", "low", cpu=2, priority=1))
        await aurora.create(job("middle", "middle", cpu=2, priority=2))
        await aurora.create(job("far", "far", cpu=2, priority=9, role="data-team"), waits=False)
        await asyncio.sleep(20)
        assert aurora.running() == ["low 0", "middle 0"]
        await aurora.call("POST", "/v1/jobs/c/data-team/prod/far/kill", {})
        await aurora.create(job("high", "high", cpu=2, priority=3))
        assert aurora.running() == ["high 0", "middle 0"]
        assert await aurora.states("low") == ["PENDING"]

    simulate(scenario, agents=1)


def test_a_quota_limits_only_preferred_jobs_and_prevents_useless_preemption():
    async def scenario(cluster):
        aurora = await Aurora(cluster).start()
        await aurora.create(job("dev", "dev", cpu=1, instances=4))
        await aurora.create(job("early", "early", cpu=3, tier="preferred"), waits=False)
        limit = SetQuota(role="web-team/preferred", limit=(Quantity("cpus", 2000),))
        assert isinstance(await cluster.ask(limit), Done)
        await asyncio.sleep(25)
        assert len(hosts_of(cluster, "dev")) == len(cluster.launches) == 4
        await aurora.call("POST", "early/kill", {})
        large = {"job": job("shop", cpu=1, instances=3, tier="preferred")}
        refusal = await aurora.call("POST", "/v1/jobs", large, 422)
        assert "needs cpus:3, but the quota of web-team/preferred has only 2" in refusal["message"]
        await aurora.call("GET", "shop", status=404)
        await aurora.create(job("shop", "shop", cpu=1, instances=2, tier="preferred"))

    simulate(scenario, agents=1)


def test_the_masters_preempt_another_framework_for_a_preferred_job():
    async def scenario(cluster):
        other = cluster.start_replica(DeclarativeScheduler)
        await cluster.until(lambda: other.scheduler)
        size = parse_resources("cpus:1;mem:64MiB")
        task = TaskDescription(command=("serve",), resources=size, is_preemptible=True)
        other.scheduler.replica_sets.apply("other", InstanceSpec((task,)), 4)
        await cluster.until(lambda: len(cluster.tasks) == 4)
        assert isinstance(
            await cluster.ask(SetPolicy(role="web-team/preferred", reclaims=True)), Done
        )
        await (await Aurora(cluster).start()).create(job(cpu=1, production=True))
        assert [t.status.reason for t in cluster.launches].count(TaskReason.PREEMPTED) == 1

    simulate(scenario, agents=1)


def test_only_the_revocable_tier_uses_resources_that_a_guarantee_keeps_idle(monkeypatch):
    register = Session.register
    monkeypatch.setattr(
        Session, "register", lambda self, r: register(self, replace(r, can_lend=True))
    )

    async def scenario(cluster):
        guarantee = SetQuota(role="other", guarantee=(Quantity("cpus", 4000),))
        assert isinstance(await cluster.ask(guarantee), Done)
        aurora = await Aurora(cluster).start()
        await aurora.create(job("dev", "dev", cpu=1), waits=False)
        await aurora.create(job("spare", "spare", cpu=1, tier="revocable"))
        await asyncio.sleep(15)
        assert commands(cluster.launches) == ["spare 0"]
        assert cluster.launches[0].description.is_revocable

    simulate(scenario, agents=1)


def test_every_service_keeps_running_through_the_loss_of_19_racks():
    async def scenario(cluster):
        racks = {}
        for number in range(60):
            rack = racks.setdefault(f"r{number}", [])
            rack += [cluster.add_agent(attributes={"rack": f"r{number}"}) for _ in range(2)]
        aurora, names = await Aurora(cluster).start(), ("web", "search", "cache")
        for name in names:
            await aurora.create(job(name, name, 1, instances=20, constraints={"rack": "limit:1"}))
        rack_of = {agent.name: rack for rack, agents in racks.items() for agent in agents}
        lost = [rack_of[host] for host in hosts_of(cluster, "web")][:19]  # the worst case
        for agent in (agent for rack in lost for agent in racks[rack]):
            cluster.kill(agent.name)

        def counts():
            found = Counter(task.description.name for task in cluster.tasks)
            assert len(found) == len(names), "a service has no running instance"
            return list(found.values())

        assert min(counts()) == 1
        await cluster.until(lambda: counts() == [20, 20, 20], 300)
        for name in names:
            assert len({rack_of[host] for host in hosts_of(cluster, name)} - set(lost)) == 20

    simulate(scenario, agents=0)


def test_constraints_select_agents_and_limits_hold_during_an_update():
    async def scenario(cluster):
        for attributes in ({"rack": "a"}, {"rack": "b"}, {}, {"dedicated": "web-team/db"}):
            cluster.add_agent(attributes=attributes)
        aurora = await Aurora(cluster).start()
        for name, constraints, hosts in (
            ("values", {"rack": "b, c"}, ["a2"]),
            ("negated", {"rack": "!a,c"}, ["a2", "a3"]),
            ("anywhere", {}, ["a1", "a2", "a3"]),
            ("limited", {"rack": "limit:1"}, ["a1", "a2"]),
            ("dedicated", {"dedicated": "web-team/db"}, ["a4"]),
        ):
            constraints |= {"host": "limit:1"}
            await aurora.create(job(name, name, instances=4, constraints=constraints), waits=False)
            await asyncio.sleep(6)
            assert hosts_of(cluster, name) == hosts
        assert "no suitable agent meets" in (await aurora.instances("limited"))[3]["message"]
        await aurora.call("POST", "limited/kill", {"instances": [2, 3]})
        await aurora.update(job("limited", "new", instances=2, constraints={"rack": "limit:1"}))
        while aurora.scheduler.updates.active:
            hosts = hosts_of(cluster, "limited") + hosts_of(cluster, "new")
            assert len(hosts) == len(set(hosts))
            await asyncio.sleep(0.1)
        assert hosts_of(cluster, "new") == ["a1", "a2"]

    simulate(scenario, agents=0)


def test_a_batch_job_retries_failures_but_does_not_count_a_lost_agent():
    async def scenario(cluster):
        aurora = await Aurora(cluster).start()
        await aurora.create(job(service=False, instances=2, max_task_failures=2))

        async def task_of(command):
            return await cluster.until(
                lambda: [t for t in cluster.tasks if command_of(t) == command]
            )

        (await task_of("serve 0"))[0].exit(0)
        await asyncio.sleep(1)
        cluster.kill((await task_of("serve 1"))[0].agent.name)
        for _ in range(2):
            await aurora.fail_over()
            (await task_of("serve 1"))[0].exit(7)
        await asyncio.sleep(10)
        assert await aurora.states() == ["FINISHED", "FAILED"]
        assert Counter(commands(cluster.launches)) == {"serve 0": 1, "serve 1": 3}
        await aurora.create(job(service=False))
        assert await aurora.states() == ["RUNNING"]
        await aurora.call("POST", "/v1/jobs", {"job": job()}, 409)

    simulate(scenario)


@pytest.mark.parametrize(
    ("policy", "launches"),
    [("KILL_EXISTING", 3), pytest.param("CANCEL_NEW", 2, marks=pytest.mark.long)],
)
def test_a_cron_job_follows_its_schedule_and_collision_policy(policy, launches):
    async def scenario(cluster):
        aurora = await Aurora(cluster).start()
        cron = job(service=False, cron_schedule="* * * * *", cron_collision_policy=policy)
        await aurora.call("POST", "/v1/jobs", {"job": cron}, 422)
        due_at = (await aurora.call("POST", "/v1/cron", {"job": cron}))["next_run_at"]
        await aurora.fail_over()
        await cluster.until(lambda: cluster.now() > due_at + 70, 140)
        assert due_at <= cluster.launches[0].started_at < due_at + 2
        cluster.tasks[0].exit(0)
        await cluster.until(lambda: cluster.now() > due_at + 125)
        assert len(cluster.launches) == launches
        await aurora.call("DELETE", "web/cron")
        await asyncio.sleep(60)
        assert (len(cluster.launches), len(cluster.tasks)) == (launches, 1)

    simulate(scenario, agents=1)


async def drain_with(cluster, policy, deadline_s=600, **options):
    aurora = await Aurora(cluster, **options).start()
    await aurora.create(job(instances=4, sla_policy=policy))
    cluster.add_agent()
    await asyncio.sleep(12)
    drain = DrainAgent(agent_id="a1", deadline_ns=deadline_s * 10**9, force=True)
    assert isinstance(await cluster.ask(drain), Done)
    return aurora


@pytest.mark.parametrize(
    "policy",
    [
        {"kind": "CountSlaPolicy", "count": 3, "duration_secs": 10},
        {"kind": "PercentageSlaPolicy", "percentage": 75, "duration_secs": 10},
    ],
)
def test_a_drain_moves_instances_only_as_fast_as_the_sla_allows(policy):
    async def scenario(cluster):
        await drain_with(cluster, policy)

        def has_moved():
            assert sum(task.started_at <= cluster.now() - 10 for task in cluster.tasks) >= 3
            return hosts_of(cluster, "serve") == ["a2"] * 4

        await cluster.until(has_moved, 50)

    simulate(scenario, agents=1)


def test_a_coordinator_decides_until_the_deadline_of_the_drain():
    def coordinate(request):
        return httpx.Response(200, json={"drain": request.url.params["task"].endswith("/2")})

    async def scenario(cluster):
        policy = {"kind": "CoordinatorSlaPolicy", "coordinator_url": "http://sla.test/check"}
        options = {
            "coordinators": ["http://sla.test"],
            "transport": httpx.MockTransport(coordinate),
        }
        aurora = await drain_with(cluster, policy, 30, **options)
        await asyncio.sleep(20)
        instances = await aurora.instances()
        assert [each["host"] for each in instances] == ["a1", "a1", "a2", "a1"]
        assert "SLA does not allow" in instances[0]["message"]
        await cluster.until(lambda: hosts_of(cluster, "serve") == ["a2"] * 4, 20)
        other = job("other", sla_policy=policy | {"coordinator_url": "http://other.test"})
        refusal = await aurora.call("POST", "/v1/jobs", {"job": other}, 422)
        assert "--sla-coordinator http://other.test" in refusal["message"]

    simulate(scenario, agents=1)


def test_named_ports_are_filled_in_and_announced_once_the_task_is_healthy():
    async def scenario(cluster):
        cluster.on_launch = lambda task: None
        aurora = await Aurora(cluster).start()
        command = "serve {{thermos.ports[health]}} {{thermos.ports[admin]}} {{mesos.hostname}}"
        announce = {"portmap": {"health": "http", "public": "443"}}
        key = await aurora.create(job(command=command, announce=announce), waits=False)
        await asyncio.sleep(3)
        assert await aurora.states() == ["STARTING"]
        listing = await aurora.call("GET", "/v2/quorate/discovery")
        assert listing["endpoints"] == []
        task = cluster.tasks[0]
        assert command_of(task) == "serve 31000 31001 a1 0"
        assert plan_of(task).keys() == {"task", "ports", "health", "lifecycle"}
        task.pass_checks()
        listing = await aurora.call("GET", f"/v2/quorate/discovery?after={listing['index']}")
        ports = {each["portName"]: each["backends"][0]["port"] for each in listing["endpoints"]}
        assert ports == {"http": 31000, "health": 31000, "admin": 31001, "public": 443}
        assert listing["endpoints"][0]["service"] == f"/{key}"
        assert task.description.discovery.name == "web.prod.web-team"

    simulate(scenario, agents=1)
