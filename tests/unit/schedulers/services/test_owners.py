"""A service port or a DNS name has one owner."""

import dns.message
import msgspec
import pytest

from schedulers.services.definitions.app_reader import read_app
from schedulers.services.discovery.haproxy import listeners_of
from schedulers.services.discovery.records import Listing
from schedulers.services.discovery.zone import Zone
from schedulers.services.records import Service
from tests.unit.schedulers.services.harness import app_of, restarted, scenario
from tests.unit.schedulers.services.test_stateful_sets import SETS, set_of

APPLY = "/v2/quorate/apply"
CONTAINER = {
    "name": "main",
    "resources": {"cpus": 0.1, "mem": 32},
    "exec": {"command": {"shell": "serve"}},
    "endpoints": [{"name": "http"}],
}


def idle(app_id, port=0, **fields):
    return app_of(app_id, instances=0, ports=[port]) | fields


async def listing(api):
    return msgspec.convert(await api.get("/v2/quorate/discovery"), Listing).endpoints


async def served(api):
    assert len(ports := [e.service_port for e in await listing(api) if e.service_port]) == len(
        set(ports)
    )
    return {port: each.service for port, each in listeners_of(await listing(api)).items()}


async def store_unchecked(cluster, document):
    """Store an app as release 0.2.0 did, which refused none of these conflicts."""
    scheduler = await cluster.scheduler()
    version = scheduler.catalog.next_version(cluster.now())
    app = read_app(document)
    scheduler.store.table("services.current", Service)[app.id] = Service(*[version] * 5, app)


@scenario()
async def test_host_port_cannot_take_a_service_port(cluster):
    api = await restarted(cluster, "web", "data")
    await api.apply(idle("/shop", 31500))
    for role, owner in (("web", "/shop"), ("data", "a workload of another role")):
        other = idle("/other", 31500, requirePorts=True, role=role)
        assert f"belongs to {owner};" in (await api.call("POST", APPLY, other, 422))["message"]
    both = [idle("/a", 31501), idle("/b", 31501, requirePorts=True)]
    for apps in (both, both[::-1]):
        await api.call("POST", APPLY, apps, 422)


@scenario()
async def test_shared_host_port_is_published_for_its_first_claimant(cluster):
    api = await restarted(cluster)
    await api.apply(idle("/a-older", 31000, requirePorts=True))
    await api.apply(idle("/first", 31500, requirePorts=True))
    report = await api.call("POST", APPLY, idle("/a-older", 31500, requirePorts=True))
    assert "31500 belongs to /first" in report["warnings"][0]
    await restarted(cluster)
    assert await served(api) == {31500: "/first"}
    await api.deploy("DELETE", "/v2/apps/first")
    assert await served(api) == {31500: "/a-older"}
    assert not (await cluster.scheduler()).store.table("services.owners", str)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ((APPLY, idle("/shop/web")), (APPLY, idle("/web.shop"))),
        ((APPLY, {"id": "/shop/web", "containers": [CONTAINER]}), (SETS, set_of("/web.shop"))),
        ((SETS, set_of("/db")), (APPLY, idle("/db/db-1"))),
        ((APPLY, idle("/db-2.db")), (SETS, set_of("/db"))),
    ],
)
@scenario()
async def test_ids_with_the_same_dns_name_are_refused(cluster, first, second):
    api = await restarted(cluster)
    await api.call("POST", *first)
    assert f"belongs to {first[1]['id']};" in (await api.call("POST", *second, 422))["message"]


@scenario()
async def test_names_are_checked_within_a_request_and_when_they_gain_records(cluster):
    api = await restarted(cluster)
    await api.call("POST", APPLY, [idle("/a/b"), idle("/b.a")], 422)
    await api.apply([idle("/a/b"), idle("/b.a", ports=[], healthChecks=[]), idle("/db/db-1")])
    await api.call("POST", APPLY, idle("/b.a"), 422)
    await api.deploy(
        "PUT",
        "/v2/groups",
        {"apps": [idle("/b.a")], "groups": [{"id": "a", "apps": []}, {"id": "db"}]},
    )
    await api.call("POST", SETS, set_of(instances=1))
    await api.call("POST", f"{SETS}/db::scale", {"instances": 2}, 422)


@scenario()
async def test_conflicts_of_an_earlier_release_load_and_the_older_workload_wins(cluster):
    api = await restarted(cluster)
    await api.apply(app_of("/z/web", ports=[31500]))
    await store_unchecked(cluster, app_of("/web.z", ports=[31500], requirePorts=True))
    await restarted(cluster)
    await api.deploy("PUT", "/v2/apps/web.z", {"cmd": "serve v2"})
    assert await served(api) == {31500: "/z/web"}
    newer, older = await listing(api)
    assert len(newer.conflicts) == 2 and newer.backends and not older.conflicts
    zone = Zone("quorate", [newer, older], lambda _: "10.0.0.1")
    query = dns.message.make_query("web.z.quorate", "SRV").to_wire()
    (records,) = dns.message.from_wire(zone.respond(query, is_tcp=True)).answer
    assert [each.port for each in records] == [older.backends[0].port]
