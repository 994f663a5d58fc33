"""A request that its role's limit holds back is served when the limit allows it."""

import asyncio

from tests.support.recording_cluster import Batch, add_agents, play, set_quota


def test_idle_agent_is_offered_after_tasks_on_other_agents_end():
    async def scenario(cluster):
        await set_quota(cluster, "web", limit="cpus:4")
        small, large = ("cpus:2;mem:8GiB", "r1"), ("cpus:4;mem:8GiB", "r2")
        await add_agents(cluster, small, small, large)
        batch = Batch(cluster, "job", "web")
        await asyncio.sleep(20)
        batch.submit(2, "cpus:2;mem:1GiB", 10, constraint="rack=r1")
        await asyncio.sleep(2)
        batch.submit(1, "cpus:4;mem:1GiB")
        await asyncio.sleep(7)
        assert batch.launched == 2
        await asyncio.sleep(2)
        assert batch.launched == 3

    play(scenario)
