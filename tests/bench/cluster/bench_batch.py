"""Whether 100,000 queued batch jobs of 20 users keep the cluster allocated in equal shares.

A real master and the real scheduler run with simulated agents on virtual time, so the figures do
not depend on the machine. Half of the users fill the cluster before the others submit. Allocation
and shares are read from the agents' running tasks, not from the scheduler.
"""

import argparse
import asyncio
import random
import statistics
from collections import Counter
from dataclasses import dataclass

import httpx

from quorate.testing import SimulatedCluster, simulate
from schedulers.batch.api import ROUTES
from schedulers.batch.api.changes import REQUEST_JOBS_MAX
from schedulers.batch.scheduler import BatchScheduler
from schedulers.sdk.http import make_app

CPUS, GIB = 32, 128  # of each agent
SIZES = ((1, 2), (1, 6), (2, 4), (2, 8), (4, 8))  # CPUs and GiB; each user has two of them
DURATION_S = (60, 600)
ALLOCATED_MIN, SPREAD_MAX = 0.9, 0.1
SETTLE_S = 60  # twice the scheduler's delay before it preempts


@dataclass(frozen=True)
class Sample:
    """The fraction of all CPUs that is allocated, and each user's dominant share."""

    allocated: float
    shares: list[float]

    @property
    def spread(self) -> float:
        """The fraction by which the largest share exceeds the smallest."""
        return max(self.shares) / min(self.shares) - 1 if min(self.shares) else float("inf")


def take_sample(cluster: SimulatedCluster, users: list[str]) -> Sample:
    """Add up the resources of the running tasks. A task has the name of its owner."""
    usage = {user: Counter() for user in users}
    for task in cluster.tasks:
        usage[task.description.name].update(task.description.resources.scalars)
    cpus, mem = len(cluster.agents) * CPUS * 1000, len(cluster.agents) * GIB << 30
    shares = [max(each["cpus"] / cpus, each["mem"] / mem) for each in usage.values()]
    return Sample(sum(each["cpus"] for each in usage.values()) / cpus, shares)


async def submit(http: httpx.AsyncClient, user: str, count: int, rng: random.Random) -> None:
    """Submit separate jobs, each with its own key, as the command line does."""
    sizes = rng.sample(SIZES, 2)
    for first in range(0, count, REQUEST_JOBS_MAX):
        key, jobs = f"{rng.getrandbits(64):016x}", []
        for index in range(min(REQUEST_JOBS_MAX, count - first)):
            cpus, gib = rng.choice(sizes)
            job = {"name": user, "key": f"{key}.{index}", "cpus": cpus, "mem": gib << 10}
            jobs.append(job | {"command": f"sleep {rng.randint(*DURATION_S)}"})
        (await http.post("/v1/jobs", json={"owner": user, "jobs": jobs})).raise_for_status()


async def measure(cluster: SimulatedCluster, chosen: argparse.Namespace) -> list[Sample]:
    """Queue the jobs, and return one sample for each second from the last submission."""
    for _ in range(chosen.agents):
        cluster.add_agent(f"cpus:{CPUS};mem:{GIB}GiB")
    await cluster.until(lambda: all(agent.is_registered for agent in cluster.agents))
    replica = cluster.start_replica(BatchScheduler)
    scheduler = await cluster.scheduler()
    users, rng = [f"user-{n}" for n in range(chosen.users)], random.Random(chosen.seed)
    transport = httpx.ASGITransport(make_app(replica.replica, ROUTES))
    async with httpx.AsyncClient(transport=transport, base_url="http://batch") as http:
        for number, user in enumerate(users):
            if number == len(users) // 2:
                await asyncio.sleep(10)
            await submit(http, user, chosen.jobs // len(users), rng)
    samples = []
    for _ in range(SETTLE_S + chosen.seconds):
        await asyncio.sleep(1)
        samples.append(take_sample(cluster, users))
    counts = {outcome: count for (_, outcome), count in scheduler.outcome_counts.items()}
    waiting = sum(each.waiting for each in scheduler.dispatcher.accounts["default"].values())
    print(
        f"{len(cluster.launches):,} launches; {counts.get('succeeded', 0):,} jobs succeeded, "
        f"{counts.get('preempted', 0):,} were preempted, and {waiting:,} are still queued"
    )
    return samples


def report(samples: list[Sample]) -> None:
    """Print the figures and whether every sample after the settling time meets the targets."""
    fair = next((n for n, each in enumerate(samples, 1) if each.spread <= SPREAD_MAX), None)
    print(f"shares first within {SPREAD_MAX:.0%}: {f'after {fair} s' if fair else 'never'}")
    print(f"lowest allocation while settling: {min(s.allocated for s in samples[:SETTLE_S]):.1%}")
    steady = samples[SETTLE_S:]
    allocated, spreads = [each.allocated for each in steady], [each.spread for each in steady]
    means = Sample(0, list(map(statistics.mean, zip(*(s.shares for s in steady), strict=True))))
    print(f"in the {len(steady)} s after the first {SETTLE_S} s:")
    print(f"  CPUs allocated: mean {statistics.mean(allocated):.1%}, lowest {min(allocated):.1%}")
    print(
        f"  largest share above smallest: mean {statistics.mean(spreads):.1%}, "
        f"worst {max(spreads):.1%}, between the users' averages {means.spread:.1%}"
    )
    is_met = min(allocated) >= ALLOCATED_MIN and max(spreads) <= SPREAD_MAX
    print(f"both targets met in every second: {'yes' if is_met else 'no'}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=100_000)
    parser.add_argument("--users", type=int, default=20)
    parser.add_argument("--agents", type=int, default=100, help="simulated")
    parser.add_argument("--seconds", type=int, default=600, help="of virtual time to measure")
    parser.add_argument("--seed", type=int, default=1)
    chosen = parser.parse_args()
    print(
        f"{chosen.jobs:,} jobs of {chosen.users} users on {chosen.agents} simulated agents with "
        f"{CPUS} CPUs and {GIB} GiB",
        flush=True,
    )
    report(simulate(lambda cluster: measure(cluster, chosen), agents=0, seed=chosen.seed))


if __name__ == "__main__":
    main()
