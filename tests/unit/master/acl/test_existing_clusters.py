"""Clusters with only a credentials file: their rights, their log version and their migration."""

import asyncio

import pytest

from master.core import snapshot
from master.core.acl.changes import ChangeAccess
from master.core.acl.records import Access, FilePrincipals
from master.core.idempotency import ChangeOnce
from master.core.roles.weights import SetWeight
from master.core.settings import Settings
from master.state_machine import MasterStateMachine
from protocol.errors import Denied
from protocol.messages import framework as calls
from protocol.messages import operator as wire
from protocol.messages.link import LinkRole
from protocol.model.access import DENIED
from protocol.model.reasons import Reason
from protocol.security.bootstrap import Bootstrap
from rlog.core.versions import OldestMember
from rlog.kv.messages import ListNames
from tests.unit.master.acl.secured import rule, secured, task, verifier
from tests.unit.master.leader import Leader

SETTINGS = Settings(file_principals=FilePrincipals(frozenset({"ops"})))
ADD = wire.AddUser(0, "admin", verifier("secret"))


def machine(slowest, **options):
    return MasterStateMachine(SETTINGS, slowest=lambda: OldestMember("m2:7000", slowest), **options)


def test_upgraded_cluster_stays_at_version_1_until_access_control_is_used():
    leader = Leader(machine(2))
    leader.machine = machine(2, sets_up=True)
    leader.take_over()
    leader.submit(ChangeOnce("t", SetWeight("web", 2000), "ops", wire.SetWeight(0, "web", 2000)))
    assert (leader.state.weights, leader.state.version) == ({"web": 2000}, 1)
    assert (leader.state.access, list(leader.state.answers)) == (Access(), ["t"])
    outcome = leader.submit(ChangeOnce("u", ChangeAccess(ADD, "ops"), "ops", ADD))
    assert "the log now has version 2" in outcome.reply.text
    assert (leader.state.version, list(leader.state.access.audit)) == (2, ["ops"])


@pytest.mark.parametrize("request_", [ADD, wire.UpgradeLog()], ids=["add a user", "upgrade"])
def test_access_control_waits_for_the_last_old_master(request_):
    outcome = Leader(machine(1)).submit(ChangeOnce("", ChangeAccess(request_), "ops", request_))
    assert outcome.reason is Reason.UPGRADE_UNFINISHED
    assert "upgrade m2:7000 first" in outcome.text


@pytest.mark.parametrize(
    ("slowest", "has_bootstrap", "version"),
    [(3, False, 3), (1, False, 1), (0, False, 1), (3, True, 3), (1, True, 1), (0, True, 3)],
)
def test_first_entry_of_a_new_cluster_respects_the_other_masters(slowest, has_bootstrap, version):
    bootstrap = Bootstrap("admin", ADD.verifier) if has_bootstrap else None
    state = Leader(machine(slowest, bootstrap=bootstrap, sets_up=True)).state
    assert (state.version, state.access.is_enforced) == (version, has_bootstrap and version == 3)


@secured(masters=3, is_bootstrapped=False)
async def test_new_cluster_reaches_the_newest_version_by_itself(cluster):
    await cluster.until(lambda: cluster.state.version == snapshot.VERSION, 5)


@secured(is_bootstrapped=False)
async def test_bootstrap_file_can_be_added_to_a_running_cluster(cluster):
    cluster.kill("m1")
    cluster.is_bootstrapped = True
    cluster.start_master("m1")
    await cluster.leading_master()
    await cluster.until(lambda: cluster.state.access.is_enforced, 5)
    await (await cluster.connect("admin")).do(wire.SetWeight(0, "web", 2000))


@secured(is_bootstrapped=False)
async def test_file_principals_keep_their_rights_until_the_rules_are_enforced(cluster):
    agent, _ = await cluster.register("a1", "agents")
    scheduler, _ = await cluster.subscribe("legacy", "web", "data")
    await cluster.launch(scheduler, agent, task("t1", user="root"))
    ops = await cluster.connect("ops")
    await ops.do(wire.SetWeight(0, "web", 2000))
    with pytest.raises(Denied, match="WRONG_ROLE"):
        await cluster.connect("legacy")

    assert (await ops.ask(wire.EnforceRules(0, True))).reason == "LAST_ADMIN"
    await ops.do(wire.AddUser(0, "admin", verifier("secret-admin")))
    admin = await cluster.connect("admin")
    assert (await admin.ask(wire.ListAgents())).reason == DENIED  # The rules always apply to it.
    await ops.do(wire.GrantAccess(0, rule("admin", "admin")))
    await ops.do(wire.GrantAccess(0, rule("legacy", "run", "web")))
    assert "fw-1 of legacy in data" in await ops.do(wire.EnforceRules(0, True))

    assert (await ops.ask(wire.SetWeight(0, "web", 3000))).reason == DENIED
    assert (await scheduler.keep(ListNames(0, "space"))).reason == DENIED
    await scheduler.do(calls.Revive())
    assert (await scheduler.offer()).role == "web"
    assert (await cluster.register("a2", "agents"))[1].agent_id == "a2"
    assert not cluster.state.tasks["fw-1/t1"].is_ended

    widened = await cluster.connect("legacy")
    await admin.do(wire.EnforceRules(0, False))
    await asyncio.sleep(0.5)
    assert (widened.is_open, scheduler.is_open) == (False, True)


@secured(is_bootstrapped=False)
async def test_user_in_the_log_replaces_its_entry_in_the_credentials_file(cluster):
    scheduler, _ = await cluster.subscribe("legacy", "web")
    ops = await cluster.connect("ops")
    await ops.do(wire.GrantAccess(0, rule("legacy", "developer", "web")))
    await ops.do(wire.AddUser(0, "legacy", verifier("secret-legacy")))
    assert (await scheduler.ask(calls.SetRoles(0, ("data",)))).refused == DENIED
    await ops.do(wire.RotateUser(0, "legacy", verifier("new")))
    await cluster.until(lambda: not scheduler.is_open, 2)
    with pytest.raises(Denied, match="WRONG_SECRET"):
        await cluster.connect("legacy", LinkRole.FRAMEWORK)
    assert "valid again, with all rights" in await ops.do(wire.RemoveUser(0, "legacy"))
