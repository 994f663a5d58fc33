"""Each role has its own room in the batch scheduler, and limits are checked before the work."""

import asyncio

import pytest

from quorate.testing import simulate
from schedulers.batch import history
from schedulers.batch import job as job_module
from schedulers.batch.api import limits
from schedulers.role_limits import limit_for_role
from schedulers.sdk import room
from tests.unit.schedulers.batch.harness import Batch, scenario, variable

TEAMS = ("web", "data")


def large(number, **fields):
    return {"command": "true", "env": {"INPUT": f"{number:020000}"}} | fields


async def post(batch, *jobs):
    return await batch.http.post("/v1/jobs", json={"jobs": jobs, "owner": "web"})


def test_limit_keeps_a_part_for_each_role():
    assert limit_for_role(100, "web", {}, ("web",)) == 100
    assert limit_for_role(100, "web", {}, TEAMS) == 75
    assert limit_for_role(100, "web", {"data": 60, "former": 10}, TEAMS) == 30
    assert limit_for_role(100, "data", {"web": 100}, TEAMS) == 25


def test_full_role_is_refused_whole_and_finishes_its_jobs_within_its_room(monkeypatch):
    monkeypatch.setattr(room, "CAPACITY_BYTES", 1 << 20)
    monkeypatch.setattr(history, "HISTORY_S_MIN", 5)

    async def play(cluster):
        batch, count = await Batch(cluster, roles=TEAMS).start(), 0
        while (response := await post(batch, large(count, cpus=0.1), large(-count))).is_success:
            count += 2
        assert response.status_code == 409 and "web" in response.text
        assert len(batch.scheduler.jobs) == count > 10
        await batch.fail_over()
        assert (await post(batch, large(1), large(2))).status_code == 409
        assert (await post(batch, {"command": "true", "role": "data"})).is_success
        cluster.add_agent()
        await cluster.until(lambda: not batch.scheduler.jobs.active_count)
        assert len(cluster.launches) == count + 1
        assert batch.scheduler.store.free_bytes("web") > -30_000  # the specs' constant parts
        await asyncio.sleep(10)
        assert (await post(batch, large(1), large(2))).is_success
        assert (await batch.status(count + 1))["state"] == "succeeded"

    simulate(play, agents=0)


@pytest.mark.parametrize("limit", ["ACTIVE_JOBS_MAX", "ACTIVE_ELEMENTS_MAX"])
def test_role_cannot_use_up_the_counts_of_another(monkeypatch, limit):
    monkeypatch.setattr(limits, limit, 8)

    async def play(cluster):
        batch, job = await Batch(cluster, roles=TEAMS).start(), {"command": "true"}
        assert (await post(batch, *[job] * 6)).is_success
        refused = await post(batch, job | {"role": "data"}, job)
        assert refused.status_code == 409 and "the role web may have at most 6" in refused.text
        assert (await post(batch, *[job | {"role": "data"}] * 2)).is_success

    simulate(play, agents=0)


def test_role_does_not_displace_the_history_of_another(monkeypatch):
    monkeypatch.setattr(history, "ENDED_JOBS_MAX", 4)

    async def play(cluster):
        batch = await Batch(cluster, roles=TEAMS).start()
        for role in ("data", *["web"] * 6):
            await batch.cancel(await batch.submit(role=role))
        await asyncio.sleep(3)
        assert list(batch.scheduler.jobs) == [1, 5, 6, 7]

    simulate(play, agents=0)


def test_too_many_elements_are_refused_before_all_arrays_are_expanded(monkeypatch):
    parsed, parse = [], job_module.parse_array
    monkeypatch.setattr(job_module, "parse_array", lambda text: parsed.append(text) or parse(text))

    @scenario(agents=0)
    async def play(cluster, batch):
        refused = await post(batch, *[{"command": "true", "array": "1-99999,100001"}] * 5000)
        assert (refused.status_code, len(parsed), len(batch.scheduler.jobs)) == (409, 21, 0)

    play()


@scenario()
async def test_number_in_env_keeps_its_digits_or_is_refused(cluster, batch):
    for number in (2**64, -(2**63) - 1, 10**38 + 1, 1e22):
        job = {"command": "true", "env": {"SEED": number}}
        assert (await post(batch, {"command": "true"}, job)).status_code == 400
    assert not batch.scheduler.jobs
    await batch.ended(await batch.submit(command="true", env={"SEED": 2**64 - 1}))
    assert variable(cluster.launches[0], "SEED") == str(2**64 - 1)


def test_job_keeps_its_role_and_can_be_cancelled_after_the_role_is_removed():
    async def play(cluster):
        batch = await Batch(cluster, roles=TEAMS).start()
        job_id = await batch.submit(key="k")
        batch.roles = ("data",)
        await batch.fail_over()
        assert await batch.submit(key="k") == job_id
        [job], [user] = (
            (await batch.call("GET", "/v1/jobs"))["jobs"],
            await batch.call("GET", "/v1/users"),
        )
        assert (job["role"], user["role"]) == ("web", "web")
        assert await batch.call("POST", "/v1/cancel", {"owner": "web"}) == {"cancelled": [job_id]}

    simulate(play, agents=0)
