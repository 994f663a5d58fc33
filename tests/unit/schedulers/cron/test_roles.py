"""A job keeps its role, and each role has its own room in the cron scheduler."""

import asyncio

import pytest

from schedulers.cron import notifications
from schedulers.cron.api import limits
from schedulers.cron.scheduler import CronScheduler
from schedulers.sdk import room
from tests.unit.schedulers.cron.harness import NEVER, Cron
from tests.unit.schedulers.sdk.harness import scenario

TEAMS = ("web", "data")


def job(name, **fields):
    trigger = {} if "parents" in fields else {"schedule": NEVER}
    return {"name": name, "command": "true"} | trigger | fields


def large(name, **fields):
    return job(name, environmentVariables=[{"name": "A", "value": name.ljust(20_000)}], **fields)


async def roles(cron):
    return {each["name"]: each["role"] for each in (await cron.get("/jobs/summary"))["jobs"]}


@scenario(agents=1)
async def test_job_keeps_its_role_when_the_schedulers_roles_change(cluster):
    cron = await Cron.start(cluster, roles=TEAMS)
    await cron.apply(job("plain"), job("named", role="data"))
    assert await cron.apply(job("named")) == {"named": "unchanged"}
    cron = await cron.fail_over(roles=("data", "web"))
    await cron.apply(job("plain", cpus=1), job("later"))
    await cron.http.put("/job/plain")
    [instance] = cron.scheduler.instances.values()
    assert cron.scheduler.instances.role_of(instance.spec_id) == "web"
    await cron.reaches("plain", "succeeded")
    cron = await cron.fail_over(roles=("new",))
    assert await roles(cron) == {"plain": "web", "named": "data", "later": "data"}
    await cron.apply(job("named", role="data", disabled=True))
    assert (await cron.http.post("/jobs", json=job("other", role="data"))).status_code == 400
    await cron.http.put("/job/plain")
    assert "lacks the role 'web'" in cron.runs("plain")[-1].message
    assert (await cron.http.delete("/job/plain")).status_code == 204


@scenario(agents=1)
async def test_full_role_is_refused_whole_and_still_runs_its_jobs(cluster, monkeypatch):
    monkeypatch.setattr(room, "CAPACITY_BYTES", 1 << 20)
    cron, count = await Cron.start(cluster, roles=TEAMS), 0

    async def add_two():
        return await cron.http.post("/jobs", json=[large(f"a{count}"), large(f"b{count}")])

    while (response := await add_two()).is_success:
        count += 1
    assert response.status_code == 409 and len(cron.scheduler.jobs) == 2 * count > 10
    await cron.apply(large("a0", disabled=True), job("other", role="data"))
    cron = await cron.fail_over(roles=TEAMS)
    assert (await add_two()).status_code == 409
    for name in list(cron.scheduler.jobs):
        assert (await cron.http.put(f"/job/{name}")).status_code == 204
    await cluster.until(lambda: all(each.successes for each in cron.scheduler.states.values()))
    assert cron.scheduler.store.free_bytes("web") > 0
    refused = await cron.http.post("/runs/a0", json={"arguments": ["x" * 40_000]})
    assert refused.status_code == 409
    assert (await cron.http.delete("/job/a0")).status_code == 204


@scenario(agents=0)
async def test_history_and_waiting_runs_stay_within_the_room(cluster, monkeypatch):
    monkeypatch.setattr(room, "CAPACITY_BYTES", 10_000)
    cron = await Cron.start(cluster)
    await cron.apply(job("a"))
    for _ in range(100):
        await cron.http.put("/job/success/a")
    assert 2 < len(cron.runs("a")) < 50 and cron.runs("a")[-1].number == 100
    await cron.apply(job("a", schedule="R//PT1S", missedRuns="all"))
    await asyncio.sleep(90)
    assert "no room" in cron.runs("a")[-1].message
    assert cron.scheduler.store.free_bytes("default") > 0


@pytest.mark.parametrize(("limit", "fitting"), [("JOBS_MAX", 5), ("DEPENDENCIES_MAX", 6)])
@scenario(agents=0)
async def test_role_cannot_use_up_the_counts_of_another(cluster, monkeypatch, limit, fitting):
    monkeypatch.setattr(limits, limit, 8)
    cron = await Cron.start(cluster, roles=TEAMS)
    await cron.apply(job("a"), *(job(f"a{n}", parents=["a"]) for n in range(fitting)))
    refused = await cron.http.post("/jobs", json=job("more", parents=["a"]))
    assert refused.status_code == 409 and "the role web may have at most 6" in refused.text
    await cron.apply(job("b", role="data"), job("c", role="data", parents=["b"]))


@scenario(agents=0)
async def test_role_cannot_fill_the_queue_of_notifications(cluster, monkeypatch):
    class Stalled:
        name = "stalled"

        def accepts(self, job):
            return True

        async def send(self, notification):
            await asyncio.Event().wait()

    monkeypatch.setattr(notifications, "QUEUED_MAX", 4)
    cron = await Cron.start(cluster, lambda term: CronScheduler(term, [Stalled()]), roles=TEAMS)
    past = "R1/2020-01-01T00:00:00Z/"
    await cron.apply(*(job(f"a{n}", schedule=past) for n in range(5)))
    assert cron.scheduler.outbox.dropped == 2
    await cron.apply(job("b", schedule=past, role="data"))
    assert cron.scheduler.outbox.dropped == 2


@scenario(agents=0)
async def test_reparenting_beyond_the_limits_changes_nothing(cluster, monkeypatch):
    monkeypatch.setattr(limits, "DEPENDENCIES_MAX", 8)
    cron = await Cron.start(cluster)
    children = [job(name, parents=["middle"]) for name in "xyz"]
    await cron.apply(*map(job, "abc"), job("middle", parents=list("abc")), *children)
    before = await cron.get("/jobs")
    assert (await cron.http.delete("/job/middle?children=reparent")).status_code == 409
    assert await cron.get("/jobs") == before


@scenario(agents=0)
async def test_detached_children_are_disabled_and_ignore_a_new_job_of_that_name(cluster):
    cron = await Cron.start(cluster)
    await cron.apply(job("a"), job("b"), job("x", parents=["a"]), job("y", parents=["a", "b"]))
    assert (await cron.http.delete("/job/a?children=detach")).status_code == 204
    await cron.apply(job("a"))
    assert (await cron.get("/status/a"))["children"] == []
    x, y = await cron.get("/job/x"), await cron.get("/job/y")
    assert (x["disabled"], y["disabled"], y["parents"]) == (True, True, ["b"])
    assert await cron.apply(x, y) == {"x": "unchanged", "y": "unchanged"}
