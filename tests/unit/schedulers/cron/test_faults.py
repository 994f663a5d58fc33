"""Under kills, pauses and partitions, each due run starts once in its window or is recorded."""

import asyncio
import random
from collections import defaultdict

import pytest

from protocol.messages.operator import LiftGuard
from schedulers.cron.scheduler import CronScheduler
from schedulers.cron.schedules import format_time
from tests.support.effort import effort
from tests.unit.schedulers.cron.harness import Cron, time_of, variables
from tests.unit.schedulers.sdk.harness import scenario

DURATION_S = effort(30, 90)


async def inject_faults(cluster, rng, until):
    """Disturb one or two processes at a time. Return the names of the killed agents."""
    dead = set()
    while cluster.now() < until:
        await asyncio.sleep(rng.uniform(0, 3))
        replicas = [each for each in cluster.replicas if each.host not in dead]
        replicas.sort(key=lambda each: each.scheduler is None)
        agents = [each.name for each in cluster.agents if each.name not in dead]
        leaders = [replicas[0].host, await cluster.leading_master()]
        hosts = {*leaders, rng.choice(cluster.masters), rng.choice(agents)}
        lasts_s, killed = rng.choice([0.5, 2, 6, 14]), []
        for host in rng.sample(sorted(hosts), rng.randint(1, 2)):
            match rng.choice(["kill", "pause", "isolate"]):
                case "kill":
                    cluster.kill(host)
                    killed.append(host)
                case "pause":
                    cluster.pause(host, lasts_s)
                case "isolate":
                    cluster.isolate(host)
        await asyncio.sleep(lasts_s + 0.01)
        cluster.heal()
        for host in killed:
            if host in cluster.masters:
                cluster.start_master(host)
                continue
            dead.add(host)
            cluster.add_agent() if host in agents else cluster.start_replica(CronScheduler)
    return dead


@pytest.mark.parametrize("seed", range(effort(2, 30)))
@scenario(masters=3, agents=3)
async def test_each_due_run_starts_once_in_its_window_or_is_recorded(cluster, seed):
    rng, cron = random.Random(seed), await Cron.start(cluster)
    cluster.start_replica(CronScheduler)
    start, jobs, windows = int(cluster.now()) + 3, [], {}
    for name in "abcdef":
        period_s, epsilon_s = rng.choice([1, 2, 3, 7]), rng.choice([1, 3, 10, 30])
        count = DURATION_S // period_s
        windows |= {(name, start + n * period_s): epsilon_s for n in range(count)}
        jobs.append(
            {
                "name": name,
                "schedule": f"R{count}/{format_time(start)}/PT{period_s}S",
                "epsilon": f"PT{epsilon_s}S",
                "command": f"sleep {rng.uniform(0, 2)}",
                "overlap": rng.choice(["allow", "allow", "queue", "skip"]),
                "lostAfter": "PT30S",
            }
        )
    await cron.apply(*jobs)
    dead = await inject_faults(cluster, rng, start + DURATION_S)
    # After three agents have died, the mass-failure guard keeps their tasks running.
    await cluster.ask(LiftGuard(for_ns=600 * 10**9))

    def settled():
        leading = [each.scheduler for each in cluster.replicas if each.scheduler]
        is_done = len(leading) == 1 and not any(
            state.next_due or leading[0].runs.active(name)
            for name, state in leading[0].states.items()
        )
        return leading[0] if is_done else None

    scheduler, starts = await cluster.until(settled, 300), defaultdict(list)
    for task in cluster.launches:
        due = time_of(variables(task)["CHRONOS_JOB_RUN_TIME"])
        starts[task.description.name, due].append(task)
    assert starts and set(starts) <= set(windows)
    runs = {name: scheduler.runs.of_job(name) for name in scheduler.jobs}
    for (name, due), epsilon_s in windows.items():
        [run] = [r for r in runs[name] if r.due_at <= due <= (r.last_due_at or r.due_at)]
        tasks = starts[name, due]
        assert all(due <= each.started_at <= due + epsilon_s for each in tasks), run
        if run.state == "lost":  # Only the dead agent knew whether the task had started.
            assert run.hostname in dead and len(tasks) <= 1, run
        else:
            assert (run.state, len(tasks)) in (("succeeded", 1), ("missed", 0)), run
    assert not scheduler.instances
