"""Pausing and resuming jobs, and checking definitions without storing them."""

import asyncio

from tests.unit.schedulers.cron.harness import NEVER, Cron
from tests.unit.schedulers.sdk.harness import scenario

JOB = {"name": "a", "schedule": "* * * * *", "missedRuns": "all"}


@scenario()
async def test_pause_outlasts_a_new_definition_and_a_failover(cluster):
    cron = await Cron.start(cluster)
    await cron.apply(JOB)
    (await cron.http.post("/pause/a")).raise_for_status()
    assert await cron.apply(JOB) == {"a": "unchanged"}
    cron = await cron.fail_over()
    assert await cron.apply(JOB | {"cpus": 0.2}) == {"a": "updated"}
    await asyncio.sleep(130)
    status = await cron.get("/status/a")
    assert (cron.runs("a"), status["paused"], status["nextRun"]) == ([], True, "")
    (await cron.http.post("/resume/a")).raise_for_status()
    resumed_at = cron.scheduler.now()
    assert await cron.apply(JOB | {"cpus": 0.2}) == {"a": "unchanged"}
    await cluster.until(lambda: cron.runs("a"), 120)
    assert [run.due_at >= resumed_at for run in cron.runs("a")] == [True]
    assert (await cron.http.post("/pause/absent")).status_code == 404


@scenario()
async def test_plan_reports_the_changes_and_stores_nothing(cluster):
    cron = await Cron.start(cluster)
    old = {"name": "a", "command": "true", "schedule": NEVER}
    await cron.apply(old)
    child = {"name": "b", "command": "true", "parents": ["a"]}
    response = await cron.http.post("/plan", json=[old | {"command": "date"}, child])
    assert [(each["change"], each["fields"]) for each in response.json()["changes"]] == [
        ("updated", [{"path": "/command", "from": "true", "to": "date"}]),
        ("created", []),
    ]
    assert [each.command for each in cron.scheduler.jobs.values()] == ["true"]
    refused = await cron.http.post("/plan", json=[child | {"parents": ["absent"]}])
    assert refused.status_code == 400 and refused.json()["message"].startswith("jobs[0].parents")
