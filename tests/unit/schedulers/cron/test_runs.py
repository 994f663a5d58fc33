"""Retries, overlap, missed runs, time limits and dependencies in a simulated cluster."""

import asyncio
import random
from itertools import pairwise

import pytest
from msgspec.structs import replace

from schedulers.cron import history
from schedulers.cron.scheduler import CronScheduler
from tests.unit.schedulers.cron.harness import NEVER, Cron, started_jobs, variables
from tests.unit.schedulers.sdk.harness import scenario

ONCE = "R1//PT1H"


@scenario(agents=1)
async def test_failure_is_retried_with_back_off_then_disables_the_job(cluster):
    cron = await Cron.start(cluster)
    job = {"name": "a", "schedule": "R//PT40S", "command": "exit 3", "disableAfterFailures": 1}
    await cron.apply(job | {"retryDelay": "PT5S"})
    await cron.reaches("a", "failed")
    first, second = (b.started_at - a.started_at for a, b in pairwise(cluster.launches))
    assert 4 <= first < 6 and 8 <= second < 11
    assert [variables(each)["CHRONOS_JOB_RUN_ATTEMPT"] for each in cluster.launches] == list("012")
    await asyncio.sleep(40)
    view = await cron.get("/job/a")
    assert (view["disabled"], view["errorCount"], len(cluster.launches)) == (True, 1, 3)
    assert not cron.scheduler.instances


@pytest.mark.parametrize(
    ("fields", "states", "overlaps"),
    [
        ({}, ["succeeded", "missed", "succeeded"], False),
        ({"overlap": "queue"}, ["succeeded"] * 3, False),
        ({"overlap": "queue", "epsilon": "PT3S"}, ["succeeded", "succeeded", "missed"], False),
        ({"overlap": "replace"}, ["killed", "killed", "succeeded"], False),
        ({"concurrent": True}, ["succeeded"] * 3, True),
    ],
)
@scenario(agents=1)
async def test_overlap_policies(cluster, fields, states, overlaps):
    cron = await Cron.start(cluster)
    schedule = "R3/2026-01-01T00:00:10Z/PT4S"
    await cron.apply({"name": "a", "schedule": schedule, "command": "sleep 6"} | fields)
    await cron.reaches("a", *states)
    assert any(a.ended_at > b.started_at for a, b in pairwise(cluster.launches)) == overlaps


@scenario(agents=1)
async def test_missed_run_policies_after_an_outage(cluster):
    cron = await Cron.start(cluster)
    job = {"schedule": "R3/2026-01-01T00:00:10Z/PT5S", "epsilon": "PT2S"}
    await cron.apply(
        *(job | {"name": each, "missedRuns": each} for each in ("skip", "last", "all"))
    )
    cluster.kill(cron.host)
    await asyncio.sleep(25)
    cron = await Cron.start(cluster)
    await cron.reaches("all", "succeeded", "succeeded", "succeeded")
    assert (cron.states("skip"), cron.states("last")) == (["missed"], ["missed", "succeeded"])
    [missed] = await cron.get("/runs/skip")
    assert (missed["due"][17:19], missed["lastDue"][17:19]) == ("10", "20")


@scenario(agents=1)
async def test_run_that_cannot_be_placed_says_why_and_is_missed(cluster):
    cron = await Cron.start(cluster)
    job = {"schedule": "R2//PT8S", "epsilon": "PT5S", "constraints": [["rack", "LIKE", "r.*"]]}
    await cron.apply(job | {"name": "a"}, job | {"name": "b", "missedRuns": "last"})
    await cron.reaches("a", "missed", "missed")
    assert "constraint rack~r.*" in cron.runs("a")[0].message
    assert cron.states("b") == ["missed", "pending"]
    assert "constraint rack~r.*" in (await cron.get("/runs/b"))[0]["message"]
    cluster.add_agent(attributes={"rack": "r1"})
    await cron.reaches("b", "missed", "succeeded")
    assert started_jobs(cluster) == ["b"]


@scenario(agents=1)
async def test_paused_agent_does_not_start_a_run_after_its_window(cluster):
    cron = await Cron.start(cluster)
    await cron.apply({"name": "a", "schedule": "R1/2026-01-01T00:00:10Z/P1D", "epsilon": "PT2S"})
    await asyncio.sleep(cron.scheduler.states["a"].next_due - cluster.now() - 0.1)
    cluster.pause("a1", 4)
    await cron.reaches("a", "missed")
    assert "after its start deadline" in cron.runs("a")[0].message and not cluster.launches


@scenario(agents=1)
async def test_time_limit_and_kill_are_not_retried(cluster):
    cron = await Cron.start(cluster)
    job = {"schedule": ONCE, "command": "sleep 100"}
    await cron.apply(job | {"name": "slow", "maxCompletionTime": 3}, job | {"name": "killed"})
    await cron.reaches("slow", "failed")
    await cron.http.delete("/task/kill/killed")
    await cron.reaches("killed", "killed")
    assert len(cluster.launches) == 2 and not cluster.tasks
    assert cron.runs("slow")[0].duration_s == pytest.approx(3)


@pytest.mark.parametrize(("retries_lost", "state"), [(False, "lost"), (True, "succeeded")])
@scenario(agents=2)
async def test_lost_attempt_is_retried_only_on_request(cluster, retries_lost, state):
    cron = await Cron.start(cluster)
    job = {"name": "a", "schedule": ONCE, "command": "sleep 2", "lostAfter": "PT5S"}
    await cron.apply(job | {"retryLost": retries_lost})
    await cron.reaches("a", "running")
    cluster.kill(cluster.tasks[0].agent.name)
    await cron.reaches("a", state)
    assert len(cluster.launches) == 1 + retries_lost


@pytest.mark.parametrize("seed", [1, 2])
@scenario(agents=1)
async def test_each_job_of_a_random_graph_runs_once_after_its_parents(cluster, seed):
    rng, cron, parents = random.Random(seed), await Cron.start(cluster), {"j0": []}
    for number in range(1, 20):
        parents[f"j{number}"] = rng.sample(list(parents), min(number, rng.randint(1, 3)))
    jobs = [
        {"name": name, "command": f"sleep {rng.random()}", "parents": listed}
        for name, listed in parents.items()
    ]
    jobs[0]["schedule"] = ONCE
    await cron.apply(*reversed(jobs))
    await cluster.until(lambda: len(cluster.launches) > 5)
    cluster.kill(cron.host)
    cron = await Cron.start(cluster)
    await cluster.until(lambda: all(cron.states(name) == ["succeeded"] for name in parents))
    tasks = {task.description.name: task for task in cluster.launches}
    assert len(cluster.launches) == len(parents)
    assert all(
        tasks[p].ended_at < tasks[name].started_at for name in parents for p in parents[name]
    )


@scenario(agents=1)
async def test_failed_parent_triggers_children_only_with_soft_error(cluster):
    cron = await Cron.start(cluster)
    failing = {"schedule": ONCE, "command": "false", "retries": 0}
    await cron.apply(
        failing | {"name": "hard"},
        failing | {"name": "soft", "softError": True},
        {"name": "after-soft", "parents": ["soft"]},
        {"name": "after-both", "parents": ["hard", "soft"]},
        {"name": "off", "parents": ["soft"], "disabled": True},
    )
    await cron.reaches("after-soft", "succeeded")
    assert (await cron.get("/status/after-both"))["waitingFor"] == ["hard"]
    await cron.http.put("/job/success/hard")
    await cron.reaches("after-both", "succeeded")
    assert not cron.runs("off")


@scenario(agents=0)
async def test_high_priority_job_gets_scarce_resources_first(cluster):
    cron, job = await Cron.start(cluster), {"schedule": "R1/2026-01-01T00:00:10Z/P1D", "cpus": 4}
    cluster.add_agent()
    await cron.apply(job | {"name": "a"}, job | {"name": "b", "highPriority": True})
    await cron.reaches("a", "succeeded")
    assert started_jobs(cluster) == ["b", "a"]


@scenario(agents=1)
async def test_recreated_job_does_not_inherit_a_stopping_task(cluster):
    cron, job = await Cron.start(cluster), {"name": "a", "schedule": ONCE}
    await cron.apply(job | {"command": "sleep 100"})
    await cron.reaches("a", "running")
    await cron.http.delete("/job/a")
    await cron.apply(job)
    await cron.reaches("a", "succeeded")
    await cluster.until(lambda: not cluster.tasks and not cron.scheduler.instances)


@scenario(agents=1)
async def test_manual_runs_queue_and_the_history_is_bounded(cluster, monkeypatch):
    monkeypatch.setattr(history, "PER_JOB_MAX", 3)
    cron = await Cron.start(cluster)
    await cron.apply({"name": "a", "schedule": NEVER, "command": "sleep 1"})
    for _ in range(5):
        await cron.http.put("/job/a", params={"arguments": "'x y' $(z)"})
    await cluster.until(lambda: cron.scheduler.states["a"].successes == 5)
    assert [run.number for run in cron.runs("a")] == [3, 4, 5]
    assert cluster.launches[0].description.command[2:] == ("sleep 1", "a", "x y", "$(z)")
    assert (await cron.get("/stats/median"))[0]["time"] == pytest.approx(1)


@scenario(agents=1)
async def test_run_is_missed_if_the_scheduler_no_longer_has_the_role_of_its_job(cluster):
    cluster.start_replica(CronScheduler, cluster.framework(roles=("default", "old")))
    cron = Cron(cluster, await cluster.leading_replica())
    await cron.apply({"name": "a", "schedule": "R1/2026-01-01T00:00:20Z/PT1H", "role": "old"})
    cluster.kill(cron.host)
    cron = await Cron.start(cluster)
    await cron.reaches("a", "missed")
    assert "lacks the role 'old'" in cron.runs("a")[0].message


@pytest.mark.parametrize("period", ["", "PT24H", "PT1S"])
@scenario(agents=1)
async def test_one_time_job_whose_time_is_past_is_missed_once(cluster, period):
    cron = await Cron.start(cluster)
    job = {"name": "a", "schedule": f"R1/2020-06-01T12:00:00+02:00/{period}"}
    await cron.apply(job)
    await cron.apply(job | {"cpus": 1})
    [run], status = await cron.get("/runs/a"), await cron.get("/status/a")
    assert (run["state"], status["nextRun"], status["exhausted"]) == ("missed", "", True)
    assert "had passed" in run["message"] and run["due"].startswith("2020-06-01T10")


@scenario(agents=1)
async def test_one_time_job_runs_only_within_its_window(cluster):
    cron, once = await Cron.start(cluster), "R1/2026-01-01T00:00:10Z/PT2S"
    await cron.apply({"name": "off", "schedule": once, "epsilon": "PT5S", "disabled": True})
    await asyncio.sleep(20)
    await cron.apply(
        {"name": "off", "schedule": once, "epsilon": "PT5S"}, {"name": "open", "schedule": once}
    )
    await cron.reaches("open", "succeeded")
    assert cron.states("off") == ["missed"]


@scenario(agents=1)
async def test_past_time_that_an_earlier_release_postponed_does_not_run(cluster):
    cron = await Cron.start(cluster)
    await cron.apply({"name": "a", "schedule": "R1/2020-06-01T12:00:00Z/"})
    states, due = cron.scheduler.states, cluster.now() + 10
    states["a"] = replace(states["a"], next_due=due, final_due=due)
    await cron.scheduler.store.flush()
    cron = await cron.fail_over()
    assert (await cron.get("/status/a"))["nextRun"] == ""
