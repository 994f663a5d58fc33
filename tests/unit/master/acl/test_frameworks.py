"""The rules as frameworks meet them: launches, reservations, volumes and revocation."""

import asyncio
from dataclasses import replace

from protocol.messages import framework as calls
from protocol.messages import operator as wire
from protocol.messages.agent import VolumeReport, VolumeReports
from protocol.messages.values import Container, Image, Mount, Volume, VolumeState
from protocol.model.access import DENIED
from tests.unit.master.acl.secured import SMALL, rule, secured, task
from tests.unit.master.acl.two_teams import RESERVED, share


async def launch(scheduler, description):
    return await scheduler.accept(calls.LaunchTask(description))


@secured()
async def test_task_runs_only_as_a_user_that_a_rule_names(cluster):
    teams = await share(cluster, "developer")
    web = teams.schedulers["web"]
    await web.do(calls.Revive())
    refused = await launch(web, task("t1", user="root"))
    assert refused.refused == DENIED
    assert refused.text == (
        "principal web-team lacks the permission `run` as user root in role web; an administrator "
        "can run `quorate acl grant web-team run --role web --os-user root`"
    )
    await teams.admin.do(wire.GrantAccess(0, rule("web-team", "", "web", "www")))
    assert not (await launch(web, task("t2", user="www"))).refused
    assert (await launch(web, task("t3", user="0"))).refused == DENIED
    in_image = task("t4", user="root", container=Container(image=Image("debian:12")))
    assert not (await launch(web, in_image)).refused
    assert set(cluster.state.frameworks["fw-1"].tasks) == {"web-0", "t2", "t4"}


@secured()
async def test_default_user_of_a_framework_is_checked_in_accepts_and_transactions(cluster):
    teams = await share(cluster, "developer")
    scheduler, _ = await cluster.subscribe("web-team", "web", user="root")
    assert (await launch(scheduler, task("t1"))).refused == DENIED
    await cluster.silence(scheduler)
    await teams.admin.do(wire.SetPolicy(0, "web", is_open=True))
    placement = calls.Placement("a1", 0, (task("t1"),))
    assert (await scheduler.ask(calls.Transact(0, "web", (placement,)))).refused == DENIED


@secured()
async def test_reservations_and_volumes_need_their_own_actions(cluster):
    teams = await share(cluster, "developer")
    web = teams.schedulers["web"]
    await web.do(calls.Revive())
    for action, operation in (
        ("reserve", calls.Reserve(reservation="more", role="web", resources=SMALL)),
        ("volume", calls.CreateVolume("", "second", "web-disk", 1 << 25)),
        ("reserve", calls.Unreserve("", "more")),
    ):
        assert f"`{action}` in role web" in (await web.accept(operation)).text
        await teams.admin.do(wire.GrantAccess(0, rule("web-team", action, "web")))
        assert not (await web.accept(operation)).refused
        await teams.admin.do(wire.RevokeAccess(0, rule("web-team", action, "web")))


@secured()
async def test_sub_role_cannot_mount_the_volume_of_its_parent(cluster):
    teams = await share(cluster)
    number = cluster.state.agents["a1"].volumes["web-volume"].number
    ready = Volume("web-volume", number, size_bytes=1 << 25, state=VolumeState.READY)
    teams.agent.send(VolumeReports((VolumeReport(ready),)))
    shop = await cluster.add_user("shop-team", ("admin", "web/shop"))
    scheduler, _ = await cluster.subscribe("shop-team", "web/shop")
    assert (await scheduler.offer()).volumes
    refused = await launch(scheduler, task("t1", volumes=(Mount("web-volume", "data"),)))
    assert "`run` in role web;" in refused.text
    refine = wire.ReserveByOperator(0, "a1", "mine", "web/shop", RESERVED, source="web-disk")
    assert "`reserve` in role web;" in (await shop.ask(refine)).text


@secured()
async def test_revocation_stops_offers_and_launches_but_keeps_the_tasks(cluster):
    teams = await share(cluster, "developer")
    web = teams.schedulers["web"]
    await web.do(calls.Revive())
    offer = await web.offer()
    text = await teams.admin.do(wire.RevokeAccess(0, rule("web-team", "run", "web")))
    assert text.endswith("keep their tasks but cannot launch more: fw-1 of web-team in web")
    rescinded = await web.take(lambda each: offer.offer_id in getattr(each, "offers", ()))
    assert isinstance(rescinded, calls.Rescinded)
    grow = calls.ResizeTask(0, "web-0", replace(SMALL, scalars={"cpus": 2000}))
    for call in (calls.Revive(), calls.Revive(0, ("web",)), grow, calls.SetRoles(0, ("web/x",))):
        assert (await web.ask(call)).refused == DENIED

    web, subscribed = await cluster.subscribe("web-team", "web", framework_id="fw-1")
    assert [each.task_id for each in subscribed.tasks] == ["web-0"]
    assert (await cluster.subscribe("web-team", "web"))[1].refused == DENIED
    await asyncio.sleep(10)
    assert not cluster.state.soft.offers

    await teams.admin.do(wire.GrantAccess(0, rule("web-team", "run", "web")))
    assert not (await launch(web, task("t2"))).refused


@secured()
async def test_leaving_and_returning_does_not_restore_a_revoked_role(cluster):
    teams = await share(cluster, "developer")
    await teams.admin.do(wire.RevokeAccess(0, rule("web-team", "run", "web")))
    await teams.schedulers["web"].do(calls.Leave())
    _, answer = await cluster.subscribe("web-team", "web", framework_id="fw-1")
    assert answer.refused == DENIED


@secured()
async def test_dropping_a_revoked_role_does_not_allow_adding_it_again(cluster):
    teams = await share(cluster, "developer")
    web = teams.schedulers["web"]
    await teams.admin.do(wire.GrantAccess(0, rule("web-team", "run", "other")))
    await web.do(calls.SetRoles(0, ("web", "other")))
    await teams.admin.do(wire.RevokeAccess(0, rule("web-team", role="web")))
    await web.do(calls.Revive())
    assert cluster.state.frameworks["fw-1"].suppressed == ("web",)
    await web.do(calls.SetRoles(0, ("other",)))
    assert (await web.ask(calls.SetRoles(0, ("other", "web")))).refused == DENIED
