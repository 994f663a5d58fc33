"""The limits of a store: the room of each role, refusals, and the reserve."""

import asyncio
import functools
import random

import httpx
import pytest
from prometheus_client import generate_latest

from quorate.testing import cluster as cluster_module
from rlog.kv.messages import SpaceQuotas
from schedulers.sdk import DeclarativeScheduler, StoreFullError, UnstorableError, store
from schedulers.sdk.http import HttpError, Route, make_app
from schedulers.sdk.metrics import make_registry
from schedulers.sdk.room import Room
from tests.unit.schedulers.sdk.harness import reaches, scenario, spec_of, started

MIB = 1 << 20
BLOB = random.Random(1).randbytes(100_000)


async def configure(cluster, monkeypatch, **settings):
    """Restart the only master with these settings."""
    config = functools.partial(cluster_module.MasterConfig, **settings)
    monkeypatch.setattr(cluster_module, "MasterConfig", config)
    cluster.kill("m1")
    cluster.start_master("m1")
    await cluster.leading_master()


async def fill(scheduler):
    rows = scheduler.store.table("blobs", bytes)
    with pytest.raises(StoreFullError) as refused:
        for number in range(len(rows), 1000):
            rows[str(number)] = BLOB
            await scheduler.store.flush()
    return rows, str(refused.value)


async def fail_over(cluster, make_scheduler=DeclarativeScheduler):
    cluster.kill((await cluster.leading_replica()).host)
    cluster.start_replica(make_scheduler)
    return await cluster.scheduler()


def test_roles_that_fill_their_room_leave_some_for_each_later_role():
    room = Room()
    room.set_quotas(SpaceQuotas(16 * MIB, 192 * MIB, 256 * MIB, 256 * MIB, 0))
    limits = []
    for role in "abcd":
        limits.append(room.free_bytes(role))
        room.require({role: limits[-1]})
        room.resize(("table", role), limits[-1])
        room.charge(("table", role), role)
        with pytest.raises(StoreFullError, match=f"for the role {role}: .* scheduler_bytes_max"):
            room.require({role: 1})
        room.require({"a": 0, "b": -1})
    assert [each / MIB for each in limits] == [144, 36, 9, 2.25]


def test_one_request_cannot_take_the_same_room_for_two_roles():
    room = Room()
    with pytest.raises(StoreFullError, match="upgrade the masters"):
        room.require({"a": 3 * MIB, "b": 3 * MIB})


def test_schedulers_of_one_principal_leave_room_for_each_other():
    room = Room()
    room.set_quotas(SpaceQuotas(16 * MIB, 192 * MIB, 256 * MIB, 256 * MIB, 156 * MIB))
    assert (room.capacity_bytes, "principal_bytes_max" in room.remedy) == (75 * MIB, True)


@scenario(agents=1)
async def test_full_store_refuses_assignments_but_keeps_its_books(cluster, monkeypatch):
    await configure(cluster, monkeypatch, scheduler_bytes_max=MIB)
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of(), 3)
    rows, message = await fill(scheduler)
    assert len(rows) == 10
    assert (
        "the limit is 1.0 MiB" in message and "raise scheduler_bytes_max on the masters" in message
    )
    with pytest.raises(StoreFullError):
        scheduler.instances.declare("large", spec_of("x" * 60_000))
    await reaches(cluster, scheduler, "done")
    cluster.tasks[0].exit(1)
    await cluster.until(lambda: len(cluster.launches) == 4)
    assert "large" not in scheduler.instances


@pytest.mark.parametrize("setting", ["scheduler_bytes_max", "principal_bytes_max"])
@scenario(agents=1)
async def test_store_starts_and_deletes_after_its_limits_were_lowered(
    cluster, monkeypatch, setting
):
    class Recording(DeclarativeScheduler):
        def instance_changed(self, before, after):
            self.store.table("log", bytes)[str(self.now())] = BLOB[:5000]

    await configure(cluster, monkeypatch, scheduler_bytes_max=2 * MIB)
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of(), 2)
    await reaches(cluster, scheduler, "done")
    count = len((await fill(scheduler))[0])
    lowered = {setting: 300_000, "space_bytes_max": 1000, "principal_keys_max": 1}
    await configure(cluster, monkeypatch, **lowered)
    scheduler = await fail_over(cluster, Recording)
    rows, message = await fill(scheduler)
    assert len(rows) == count and setting in message
    scheduler.replica_sets.remove("web")
    await cluster.until(lambda: not cluster.tasks and not scheduler.replica_sets)
    rows.clear()
    rows["new"] = BLOB
    await scheduler.store.flush()
    assert list((await fail_over(cluster)).store.table("blobs", bytes)) == ["new"]


@scenario(agents=0)
async def test_idle_scheduler_learns_of_a_raised_limit(cluster, monkeypatch):
    await configure(cluster, monkeypatch, scheduler_bytes_max=MIB)
    await fill(await started(cluster))
    await configure(cluster, monkeypatch, scheduler_bytes_max=2 * MIB)
    await asyncio.sleep(store.QUOTAS_S + 1)
    assert len((await fill(await cluster.scheduler()))[0]) == 20


@pytest.mark.parametrize("is_checked", [True, False])
@scenario(agents=0)
async def test_value_that_cannot_be_encoded_is_refused_at_its_assignment(cluster, is_checked):
    scheduler = await started(cluster)
    rows, nested = scheduler.store.table("rows", list, is_checked=is_checked), []
    for _ in range(100_000):
        nested = [nested]
    for key, value in [("a", [2**64]), ("a", ["\ud800"]), ("\ud800", []), ("a", nested)]:
        with pytest.raises(UnstorableError):
            rows[key] = value
    await scheduler.store.flush()
    assert not rows


def half_made(error):
    def handle(scheduler, request):
        rows = scheduler.store.table("blobs", object)
        rows["first"] = b"half"
        if error == "too large":
            rows["second"] = bytes(2 * MIB)
        elif error == "unstorable":
            rows["second"] = 2**70
        elif error == "converted":
            try:
                rows["second"] = 2**70
            except TypeError:
                raise HttpError(422, "not valid") from None
        raise KeyError("a bug")

    return handle


@pytest.mark.parametrize(
    ("error", "status"), [("too large", 409), ("unstorable", 400), ("converted", 422), ("bug", 500)]
)
@scenario(agents=0)
async def test_request_that_fails_halfway_leaves_nothing(cluster, monkeypatch, error, status):
    await configure(cluster, monkeypatch, scheduler_bytes_max=MIB)
    old = await started(cluster)
    app = make_app(cluster.replicas[0].replica, [Route("PUT", "/", half_made(error))])
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://s") as http:
        assert (await http.put("/")).status_code == status
    await cluster.until(lambda: cluster.replicas[0].scheduler not in (None, old))
    assert not cluster.replicas[0].scheduler.store.table("blobs", object)


@scenario(agents=0)
async def test_refusal_keeps_the_leader_and_the_use_is_reported(cluster, monkeypatch):
    def put(scheduler, request):
        scheduler.store.require_room({request.path_params["role"]: len(BLOB)})
        rows[f"{request.path_params['role']}/{len(rows)}"] = BLOB

    def delete(scheduler, request):
        scheduler.store.table("tombstones", bytes)["web"] = bytes(MIB)

    await configure(cluster, monkeypatch, scheduler_bytes_max=MIB)
    scheduler, replica = await started(cluster), cluster.replicas[0].replica
    rows = scheduler.store.table("blobs", bytes, role_of=lambda key, _: key.partition("/")[0])
    app = make_app(replica, [Route("PUT", "/{role}", put), Route("DELETE", "/web", delete)])
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://s") as http:
        statuses = [(await http.put(f"/{role}")).status_code for role in [*["web"] * 8, "data"]]
        assert statuses == [*[204] * 7, 409, 204]
        use = {each["role"]: each for each in (await http.get("/quorate/storage")).json()["roles"]}
        assert (use["web"]["used_bytes"], use["default"]["used_bytes"]) == (700_070, 0)
        metrics = generate_latest(make_registry(replica, lambda _: ())).decode()
        for name in ("used_bytes", "limit_bytes"):
            line = f'quorate_scheduler_storage_{name}{{framework="test",role="web"}} '
            assert f"{line}{use['web'][name]}.0" in metrics
        assert (await http.delete("/web")).status_code == 204
    assert replica.scheduler is scheduler


@scenario(agents=0)
async def test_unused_specs_count_as_free_room(cluster, monkeypatch):
    await configure(cluster, monkeypatch, scheduler_bytes_max=MIB)
    scheduler = await started(cluster)
    for number in range(50):
        scheduler.store.require_room({"default": 60_000})
        scheduler.instances.declare("job", spec_of(f"{number} {'x' * 60_000}"))
        await scheduler.store.flush()


def test_role_without_any_room_learns_that_the_other_roles_have_it():
    room = Room()
    room.resize(("rows", "large"), room.capacity_bytes)
    room.charge(("rows", "large"), "web")
    with pytest.raises(StoreFullError, match=r"role data: other roles use 6\.0 MiB of its 6\.0"):
        room.require({"data": 100})
