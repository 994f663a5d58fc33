"""The scheduler follows the requests of Spark's driver, on the in-memory cluster."""

import asyncio

from protocol.parsing.constraints import parse_constraints
from quorate import Driver, parse_resources, simulate
from schedulers.matching import Demand
from schedulers.sdk.placement import Host
from schedulers.spark.capacity import explain_never_fits
from schedulers.spark.messages import Registered, Release, Start, Stop, Target
from schedulers.spark.scheduler import SparkScheduler
from schedulers.spark.tasks import TaskOptions

START = Start("app", "spark://driver", cores=2, cpus=2, heap_mib=512, memory_mib=896)


class Application:
    def __init__(self, cluster):
        self.cluster, self.losses = cluster, []
        self.scheduler = SparkScheduler(TaskOptions("/opt/spark"))
        self.scheduler.report_loss = self.losses.append
        self.driver = Driver(cluster.framework(failover_timeout_s=60), self.scheduler)
        cluster.spawn("submitter", self.driver.run())

    async def send(self, *requests):
        await self.cluster.until(lambda: self.driver.is_subscribed)
        for request in requests:
            self.scheduler.handle(self.driver, request)

    async def running(self):
        await asyncio.sleep(5)
        return sorted(int(task.task_id.split("-")[1]) for task in self.cluster.tasks)


def test_executors_follow_the_target_and_end_only_on_request():
    async def scenario(cluster):
        application = Application(cluster)
        await application.send(START, Target(3))
        assert await application.running() == [1, 2, 3]
        await application.send(Target(1), Release("2"))
        assert await application.running() == [1, 3]
        await application.send(Target(1_000_000))
        assert await application.running() == [1, 3, 4, 5]
        await application.send(Stop())
        assert await application.running() == []
        assert not any(loss.is_caused_by_application for loss in application.losses)

    simulate(scenario, agents=2)


def test_executor_is_replaced_after_a_crash_and_after_the_loss_of_its_agent():
    async def scenario(cluster):
        application = Application(cluster)
        await application.send(START, Target(1))
        await application.running()
        await application.send(Registered("1"))
        cluster.kill(await cluster.leading_master())
        cluster.tasks[0].exit(52)
        await cluster.until(lambda: len(cluster.launches) == 2)
        assert await application.running() == [2]
        cluster.isolate(cluster.tasks[0].agent.name)
        await cluster.until(lambda: len(cluster.launches) == 3)
        losses = [(each.executor, each.is_caused_by_application) for each in application.losses]
        assert losses == [("1", True), ("2", False)]
        cluster.heal()
        await cluster.until(lambda: [each.task_id for each in cluster.tasks] == ["executor-3"])

    simulate(scenario, masters=3, agents=4)


def test_executors_that_never_register_end_the_application_after_a_backoff():
    async def scenario(cluster):
        cluster.on_launch = lambda task: task.after(0.1, lambda: task.exit(127))
        application = Application(cluster)
        await application.send(START, Target(1))
        error = await application.scheduler.errors.get()
        assert "3 executors in a row failed to start; executor-3" in str(error)
        assert cluster.launches[2].started_at - cluster.launches[0].started_at > 3

    simulate(scenario, agents=1)


def test_only_a_demand_that_no_agent_can_ever_meet_is_an_error():
    total, none = parse_resources("cpus:2;mem:2GiB;ports:[1000-1010]"), parse_resources("cpus:0")
    busy = [Host("a1", "a1", (), total, none)]

    def explain(resources, rule="hostname=a1", hosts=busy):
        demand = Demand("executor", parse_resources(resources), 1, parse_constraints(rule))
        return explain_never_fits(demand, hosts, None)

    assert explain("cpus:2;mem:2GiB") == explain("cpus:9", hosts=[]) == ""
    assert "which no agent has" in explain("cpus:3;mem:1GiB")
    assert "no agent matches rack=r9" in explain("cpus:1", "rack=r9")
