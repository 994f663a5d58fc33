"""Fair sharing between the users of a batch scheduler, with and without preemption."""

import argparse
import asyncio

from protocol.messages.operator import Done, SetQuota
from protocol.messages.values import Quantity
from quorate.testing import simulate
from tests.bench.cluster import bench_batch
from tests.unit.schedulers.batch.harness import scenario, variable


@scenario(agents=2, preempts=False)
async def test_without_preemption_freed_resources_go_to_the_smallest_share(cluster, batch):
    await batch.submit("web", array="1-100")
    await batch.until_running(web=8)
    await batch.submit("data", array="1-100")
    await asyncio.sleep(20)
    assert batch.running() == {"web": 8}
    for task in cluster.tasks[:6]:
        task.exit()
    await batch.until_running(web=4, data=4)


@scenario(agents=2)
async def test_preemption_takes_the_lowest_priority_and_costs_no_retry(cluster, batch):
    low = await batch.submit("web", name="low", array="1-4", priority=10)
    await batch.until_running(low=4)
    await batch.submit("web", name="high", array="1-4", priority=90)
    await batch.until_running(low=4, high=4)
    data = await batch.submit("data", array="1-100")
    await batch.until_running(high=4, data=4)
    await asyncio.sleep(30)
    assert len(cluster.launches) == 12  # Equal shares cause no further preemption.
    await batch.cancel(data)
    await batch.until_running(low=4, high=4)
    (element,) = (await batch.status(f"{low}.1"))["elements"]
    assert (element["preemptions"], element["failures"]) == (1, 0)


@scenario(agents=2, preempt_after_s=30)
async def test_preemption_waits_for_its_delay(cluster, batch):
    await batch.submit("web", array="1-8")
    await batch.until_running(web=8)
    submitted_at = cluster.now()
    await batch.submit("data")
    await batch.until_running(web=7, data=1)
    assert 30 <= cluster.launches[-1].started_at - submitted_at <= 45


@scenario(agents=3)
async def test_large_job_gets_the_room_of_several_victims_on_one_agent(cluster, batch):
    await batch.submit("web", array="1-100")
    await batch.until_running(web=12)
    await batch.submit("data", cpus=4)
    await batch.until_running(web=8, data=1)
    await asyncio.sleep(20)
    assert len(cluster.launches) == 13


@scenario()
async def test_only_job_of_a_user_is_not_preempted_for_an_equal_one(cluster, batch):
    await batch.submit("web", cpus=4)
    await batch.until_running(web=1)
    await batch.submit("data", cpus=4)
    await asyncio.sleep(30)
    assert (batch.running(), len(cluster.launches)) == ({"web": 1}, 1)


@scenario(agents=2)
async def test_weights_divide_the_cluster_and_survive_a_failover(cluster, batch):
    await batch.call("PUT", "/v1/weight", {"owner": "data", "weight": 3})
    await batch.fail_over()
    for owner in ("web", "data"):
        await batch.submit(owner, array="1-100")
    await batch.until_running(web=2, data=6)
    users = await batch.call("GET", "/v1/users")
    assert [(u["owner"], u["share"], u["waiting"]) for u in users] == [
        ("data", 0.75, 94),
        ("web", 0.25, 98),
    ]


@scenario()
async def test_shares_count_the_dominant_resource(cluster, batch):
    await batch.submit("web", array="1-100", cpus=1, mem=1)
    await batch.submit("data", array="1-100", cpus=0.5, mem=2040)
    await asyncio.sleep(20)
    assert batch.running() == {"web": 3, "data": 2}  # By CPUs alone, it would be 2 and 4.


@scenario(agents=3)
async def test_users_share_a_role_that_is_at_its_quota(cluster, batch):
    quota = SetQuota(role="default", limit=(Quantity("cpus", 4000),))
    assert isinstance(await cluster.ask(quota), Done)
    await batch.submit("web", array="1-100")
    await batch.until_running(web=4)
    await batch.submit("data", array="1-100")
    await batch.until_running(web=2, data=2)


@scenario(preempts=False)
async def test_small_jobs_cannot_keep_a_large_one_waiting(cluster, batch):
    def behave(task):
        index = int(variable(task, "BATCH_INDEX"))
        task.after(2 + index % 4 * 0.7, task.exit)

    cluster.on_launch = behave
    await batch.submit("web", array="1-1000")
    await batch.until_running(web=4)
    for owner in ("data", "web"):
        large = await batch.submit(owner, array="1-1", cpus=4, priority=60)
        assert (await batch.ended(large, timeout_s=30))["state"] == "succeeded"
        await batch.until_running(web=4)


def test_small_run_of_the_benchmark_meets_its_targets():
    chosen = argparse.Namespace(jobs=1200, users=3, agents=8, seconds=30, seed=1)
    samples = simulate(lambda cluster: bench_batch.measure(cluster, chosen), agents=0)
    assert samples[0].spread > 1
    assert samples[-1].allocated >= 0.9
    assert samples[-1].spread <= 0.1
