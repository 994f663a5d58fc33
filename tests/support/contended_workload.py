"""A seeded workload of three roles with a weight and a quota, on too small a cluster."""

import asyncio
import random
from functools import cache

from protocol.messages.operator import SetWeight
from tests.support.recording_cluster import (
    Batch,
    add_agents,
    change,
    history_of,
    play,
    run_to_end,
    set_quota,
)

AGENT = "cpus:4;mem:8GiB"
SIZES = {"web": "cpus:1;mem:1GiB", "data": "cpus:2;mem:2GiB", "ml": "cpus:1;mem:3GiB"}
# The flags of a scenario, and the arguments of `record` for a cluster with the same change.
CHANGES = [
    ({"add_agents": ["2"]}, {"racks": ("r1", "r1", "r2", "r3", "r3")}),
    ({"without": ["rack=r2"]}, {"racks": ("r1", "r1")}),
    ({"weights": ["web=1"]}, {"web_weight": 1}),
    ({"limits": ["data=cpus:2"]}, {"data_limit": "cpus:2"}),
]


@cache
def record(racks=("r1", "r1", "r2"), web_weight=2, data_limit="cpus:6", seed=1, *, is_mixed=True):
    """Return the history of three roles that submit about twice the cluster's capacity."""

    async def scenario(cluster):
        rng = random.Random(seed)
        await add_agents(cluster, *((AGENT, rack) for rack in racks))
        await change(cluster, SetWeight(0, "web", 1000 * web_weight))
        await set_quota(cluster, "data", limit=data_limit)
        batches = {role: Batch(cluster, role, role) for role in SIZES}
        for number in range(24):
            await asyncio.sleep(rng.uniform(1, 6))
            role = list(SIZES)[number % 3]
            batches[role].submit(
                rng.randint(2, 6), SIZES[role if is_mixed else "data"], round(rng.uniform(8, 25), 2)
            )
        await run_to_end(cluster, *batches.values())
        return await history_of("m1")

    return play(scenario)
