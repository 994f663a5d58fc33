"""Gang scheduling with real masters and simulated agents, each with 4 CPUs."""

import asyncio
from itertools import count

import pytest

from master.core import invariants
from protocol.messages.framework import LaunchTask
from protocol.messages.operator import DeactivateAgent, Explain, SetQuota
from protocol.messages.values import Quantity, TaskDescription
from protocol.resources import parse_resources
from quorate import (
    Demand,
    Driver,
    Scheduler,
    is_ended,
    match_offers,
    parse_constraint,
    simulate,
    want_all,
)
from schedulers.gangs import match_gang


def demands_of(name, number, cpus=4, **options):
    resources = parse_resources(f"cpus:{cpus};mem:64MiB")
    return [Demand(f"{name}-{index}", resources, **options) for index in range(number)]


def task_of(placement, seconds):
    name = placement.demand.name
    return TaskDescription(name, command=("sleep", str(seconds)), resources=placement.resources)


class Gang(Scheduler):
    """Requests one gang, and launches it if `accepts`."""

    def __init__(self, demands, seconds=10, per_agent=0, accepts=True):
        self.demands, self.seconds = demands, seconds
        self.per_agent, self.accepts = per_agent, accepts
        self.batches, self.rescinds, self.refusals, self.ended = [], [], [], 0
        self.is_launched = False

    @property
    def is_done(self):
        return self.ended == len(self.demands)

    def subscribed(self, driver, tasks):
        wants = () if tasks else want_all(self.demands)
        driver.request_gang(wants, per_agent=self.per_agent)

    def offered(self, driver, offers):
        if match_gang(offers, self.demands) is None:
            return
        self.batches.append(offers)
        if self.accepts:
            driver.accept_gang(offers, self.launches(offers))
            self.is_launched = True

    def launches(self, offers):
        placements = match_gang(offers, self.demands).items()
        return {agent: [task_of(each, self.seconds) for each in its] for agent, its in placements}

    def rescinded(self, driver, offers):
        self.rescinds += offers

    def refused(self, driver, call, reason, text):
        self.refusals.append(reason)

    def updated(self, driver, status):
        self.ended += is_ended(status.state)


class SmallTasks(Scheduler):
    """Takes every free CPU, for ever. The tasks' lengths differ, so few of them end together."""

    def __init__(self, seconds=20):
        self.seconds, self.numbers = seconds, count()

    def subscribed(self, driver, tasks):
        driver.request(want_all(demands_of("small", 10_000, cpus=1)))

    def offered(self, driver, offers):
        for offer in offers:
            demands = demands_of(f"small{next(self.numbers)}", 4, cpus=1)
            placed = match_offers([offer], demands).placements[offer.offer_id]
            tasks = [task_of(each, self.seconds + next(self.numbers) % 13) for each in placed]
            driver.accept([offer], tasks)


def start(cluster, name, scheduler, role="default"):
    scheduler.driver = Driver(cluster.framework(name, roles=(role,)), scheduler)
    cluster.spawn(name, scheduler.driver.run())
    return scheduler


async def findings_of(cluster, scheduler):
    answer = await cluster.ask(Explain(framework_id=scheduler.driver.framework_id))
    return {each.reason: each.text for each in answer.findings}


def test_two_gangs_that_each_need_three_of_five_agents_run_one_after_the_other():
    async def scenario(cluster):
        gangs = [start(cluster, name, Gang(demands_of(name, 3))) for name in "xy"]
        await cluster.until(lambda: all(each.is_done for each in gangs))
        assert [[len(batch) for batch in each.batches] for each in gangs] == [[3], [3]]
        first, second = cluster.launches[:3], cluster.launches[3:]
        assert min(each.started_at for each in second) >= max(each.ended_at for each in first)

    simulate(scenario, agents=5)


def test_a_gang_that_needs_the_whole_cluster_is_not_starved_by_small_tasks():
    async def scenario(cluster):
        start(cluster, "small", SmallTasks(), role="batch")
        await cluster.until(lambda: len(cluster.tasks) == 12)
        gang = start(cluster, "gang", Gang(demands_of("gang", 3)))
        await cluster.until(lambda: gang.is_done, timeout_s=200)
        await cluster.until(lambda: len(cluster.tasks) == 12, timeout_s=5)

    simulate(scenario)


def test_a_queue_of_gangs_does_not_starve_small_tasks():
    async def scenario(cluster):
        gangs = [start(cluster, f"g{n}", Gang(demands_of(f"g{n}", 2))) for n in range(4)]
        await cluster.until(lambda: cluster.launches)
        start(cluster, "small", SmallTasks(5), role="batch")
        await cluster.until(lambda: all(each.is_done for each in gangs), timeout_s=200)
        kinds = [each.task_id[0] for each in cluster.launches]
        assert "s" in kinds[: len(kinds) - kinds[::-1].index("g") - 2]

    simulate(scenario, agents=2)


def test_a_gang_that_waits_for_older_tasks_keeps_no_resources_idle():
    async def scenario(cluster):
        start(cluster, "service", Gang(demands_of("service", 1), seconds=10_000))
        await cluster.until(lambda: cluster.tasks)
        gang = start(cluster, "gang", Gang(demands_of("gang", 3)))
        await asyncio.sleep(3)
        start(cluster, "small", SmallTasks())
        await cluster.until(lambda: len(cluster.tasks) == 9, timeout_s=1)
        assert "held" not in (await findings_of(cluster, gang))["GANG_WAITING"]

    simulate(scenario)


async def hold_two_agents(cluster):
    """Return a gang with a hold that waits for a long task, and a framework that it keeps out."""
    first = start(cluster, "first", Gang(demands_of("first", 1, cpus=1), seconds=3))
    await cluster.until(lambda: cluster.tasks)
    gang = start(cluster, "gang", Gang(demands_of("gang", 2)))
    await asyncio.sleep(1)
    start(cluster, "service", Gang(demands_of("service", 1, cpus=1), seconds=10_000))
    await cluster.until(lambda: first.is_done)
    await asyncio.sleep(2)
    small = start(cluster, "small", SmallTasks())
    await asyncio.sleep(2)
    assert len(cluster.tasks) == 1
    return gang, small


def test_a_hold_expires_if_the_later_task_does_not_end():
    async def scenario(cluster):
        gang, small = await hold_two_agents(cluster)
        assert "2 agents held for it" in (await findings_of(cluster, gang))["GANG_WAITING"]
        assert "held for a gang" in (await findings_of(cluster, small))["HELD"]
        await cluster.until(lambda: len(cluster.tasks) == 8, timeout_s=20)

    simulate(scenario, agents=2)


def test_a_hold_ends_with_its_framework():
    async def scenario(cluster):
        gang, _ = await hold_two_agents(cluster)
        gang.driver.stop()
        await cluster.until(lambda: len(cluster.tasks) == 8, timeout_s=2)

    simulate(scenario, agents=2)


def test_unrequested_offers_are_rescinded_for_a_gang():
    class Hoarder(Scheduler):
        def offered(self, driver, offers):
            pass

    async def scenario(cluster):
        hoarder = start(cluster, "hoarder", Hoarder())
        await cluster.until(lambda: len(hoarder.driver.offers) == 3)
        gang = start(cluster, "gang", Gang(demands_of("gang", 3)))
        await cluster.until(lambda: gang.is_launched, timeout_s=10)

    simulate(scenario)


def test_a_gang_of_several_sizes_follows_its_constraints_and_its_limit_per_agent():
    async def scenario(cluster):
        cluster.add_agent(attributes={"disk": "ssd"})
        head = demands_of("head", 1, cpus=1, ports=2, constraints=(parse_constraint("disk=ssd"),))
        gang = Gang([*demands_of("worker", 3, cpus=2), *head], per_agent=1)
        start(cluster, "gang", gang)
        await cluster.until(lambda: len(cluster.tasks) == 4)
        agents = {each.task_id: each.agent.name for each in cluster.tasks}
        assert agents["head-0"] == "a4"
        assert len(set(agents.values())) == 4

    simulate(scenario)


def test_no_task_of_a_gang_is_launched_if_one_is_refused():
    async def scenario(cluster):
        gang = start(cluster, "gang", Gang(demands_of("gang", 3), accepts=False))
        for spoil, reason in (
            (lambda tasks: tasks.update(a9=tasks.pop("a3")), "NO_OFFERS"),
            (lambda tasks: tasks["a3"].extend(tasks["a3"]), "DUPLICATE_TASK"),
            (lambda tasks: tasks["a3"].extend(tasks.pop("a1")), "OVER_CLAIMED"),
        ):
            await cluster.until(lambda: gang.batches and len(gang.driver.offers) == 3)
            offers = list(gang.driver.offers.values())
            launches = dict(sorted(gang.launches(offers).items()))
            spoil(launches)
            gang.driver.accept_gang(offers, launches)
            await cluster.until(lambda: gang.refusals)
            assert gang.refusals.pop() == reason
        await cluster.until(lambda: len(gang.driver.offers) == 3)
        offers = list(gang.driver.offers.values())
        launches = gang.launches(offers)
        named = LaunchTask(launches["a1"][0], agent_id="a1")
        gang.driver.accept(offers, launches["a2"], operations=[named])
        await cluster.until(lambda: gang.refusals == ["MIXED_OFFERS"])
        assert not cluster.launches

    simulate(scenario)


def test_the_other_offers_of_a_gang_are_rescinded_with_the_first():
    async def scenario(cluster):
        gang = start(cluster, "gang", Gang(demands_of("gang", 2), accepts=False))
        (offers,) = await cluster.until(lambda: gang.batches)
        await cluster.ask(DeactivateAgent(agent_id=offers[0].agent_id))
        await cluster.until(lambda: len(gang.batches) == 2, timeout_s=3)
        assert set(gang.rescinds) >= {each.offer_id for each in offers}
        assert len(gang.batches[1]) == 2

    simulate(scenario)


def test_a_gang_over_its_quota_or_the_cluster_is_explained_and_holds_nothing():
    async def scenario(cluster):
        await cluster.ask(SetQuota(role="limited", limit=(Quantity("cpus", 7000),)))
        limited = start(cluster, "limited", Gang(demands_of("limited", 2)), role="limited")
        large = start(cluster, "large", Gang(demands_of("large", 4, cpus=1), per_agent=1))
        await asyncio.sleep(3)
        start(cluster, "small", SmallTasks())
        await cluster.until(lambda: len(cluster.tasks) == 12, timeout_s=1)
        assert "limits it to cpus:7" in (await findings_of(cluster, limited))["GANG_TOO_LARGE"]
        assert "the cluster's 3 agents" in (await findings_of(cluster, large))["GANG_TOO_LARGE"]
        assert not limited.batches

    simulate(scenario)


def test_a_waiting_gang_is_served_by_the_next_leader():
    async def scenario(cluster):
        options = {"failover_timeout_s": 60}
        gangs = [Gang(demands_of(name, 2)) for name in "xy"]
        for name, gang in zip("xy", gangs, strict=True):
            cluster.spawn(name, Driver(cluster.framework(name, **options), gang).run())
        await cluster.until(lambda: cluster.tasks)
        cluster.kill(await cluster.leading_master())
        await cluster.until(lambda: all(each.is_done for each in gangs))
        assert len(cluster.launches) == 4

    simulate(scenario, masters=3)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(10))
def test_random_gangs_all_finish_beside_small_tasks_and_keep_the_invariants(seed):
    async def scenario(cluster):
        rng, gangs = cluster.rng, []

        def is_done():
            invariants.check(cluster._daemons["m1"].state)
            return all(each.is_done for each in gangs)

        await cluster.ask(SetQuota(role="batch", limit=(Quantity("cpus", 9000),)))
        start(cluster, "small", SmallTasks(2), role="batch")
        for number in range(6):
            demands = demands_of(f"g{number}", rng.randint(1, 3), cpus=rng.randint(1, 4))
            gang = Gang(demands, seconds=rng.randint(1, 5), per_agent=rng.randint(0, 2))
            gangs.append(start(cluster, f"g{number}", gang, role=rng.choice(("default", "hpc"))))
            await asyncio.sleep(rng.random())
        await cluster.until(is_done, timeout_s=300)

    simulate(scenario, seed=seed)
