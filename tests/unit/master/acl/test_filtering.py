"""Lists, events, replays, explanations and refusals show a team nothing of another team."""

import msgspec
import pytest

from master.rpc.replayed_views import ReplayedViews
from master.state_machine import MasterStateMachine
from protocol.codecs.operator import decode_operator_message, encode_operator_message
from protocol.messages import framework as calls
from protocol.messages import operator as wire
from protocol.messages.values import Label, SecretVerifier
from rlog.kv.messages import Change, RemoveSpace, Transact
from rlog.raft.membership import PAYLOAD, kind_of
from tests.unit.master.acl.secured import play, rule, secured, task
from tests.unit.master.acl.two_teams import share

LISTS = (
    *(wire.ListFrameworks(all=True), wire.ListTasks(all=True), wire.ListRoles(), wire.ListQuotas()),
    *(wire.ListPolicies(), wire.ListReservations(), wire.ListVolumes(), wire.ListBookings()),
    *(wire.ListUsers(), wire.ListRules()),
)


async def read_events(client):
    part = await client.ask(wire.ReadEntries(0, 1, 10_000, hides_values=True))
    payloads = (each.command[1:] for each in part.entries if kind_of(each.command) == PAYLOAD)
    return [event for each in payloads for event in MasterStateMachine().decode(each)[1]]


async def replay(client, **until):
    part = await client.ask(wire.ReplayState(**until))
    assert not part.next
    return msgspec.msgpack.decode(part.content, type=ReplayedViews)


@pytest.mark.parametrize("is_stale", [False, True], ids=["leader", "stale read on a follower"])
def test_lists_hold_the_own_team_and_not_the_other(is_stale):
    async def scenario(cluster):
        await share(cluster)
        leader = await cluster.leading_master()
        host = next(each for each in cluster.masters if (each != leader) == is_stale)
        await cluster.until(lambda: len(cluster.state_on(host).bookings) == 2)
        web, admin = [await cluster.connect(name, host=host) for name in ("web-team", "admin")]

        async def listed(client, request):
            if not is_stale:
                return repr(await client.ask(request))
            told = await client.ask(wire.AskMember(0, encode_operator_message(request)))
            return repr(decode_operator_message(told.answer))

        for request in LISTS:
            own, every = await listed(web, request), await listed(admin, request)
            assert ("web" in own, "data" in own.replace("data=", "")) == (True, False), own
            assert ("web" in every, "'data" in every) == (True, True), every

    play(scenario, masters=3 if is_stale else 1)


@secured()
async def test_offers_and_operations_of_other_teams_are_not_listed(cluster):
    teams = await share(cluster)
    data = teams.schedulers["data"]
    await data.do(calls.Revive())
    reserve = calls.Reserve("operation", "more", "data", task("any").resources)
    assert not (await data.accept(reserve)).refused
    await data.offer()
    for name, count in (("web-team", 0), ("data-team", 1)):
        client = await cluster.connect(name)
        assert len((await client.ask(wire.ListOffers())).offers[:1]) == count
        assert len((await client.ask(wire.ListOperations())).operations) == count


@secured()
async def test_hidden_records_do_not_use_up_a_page(cluster):
    teams = await share(cluster)
    await teams.admin.do(*(wire.SetWeight(0, f"data/{n}", 2000) for n in range(20)))
    web = await cluster.connect("web-team")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("master.rpc.operator_lists.list_visible.__defaults__", (3,))
        assert [each.role for each in (await web.ask(wire.ListRoles())).roles] == ["web"]


@secured()
async def test_viewer_sees_a_task_without_the_values_of_its_environment(cluster):
    await share(cluster)
    for name, value in (("viewer", "[hidden]"), ("web-team", "password-of-web-0")):
        client = await cluster.connect(name)
        [listed] = (await client.ask(wire.ListTasks())).tasks
        assert listed.description.environment[0].value == value
        for seen in (await read_events(client), await replay(client)):
            assert ("password-of-web-0" in repr(seen)) == (name == "web-team")


@secured()
async def test_events_hold_the_own_team_and_nothing_of_the_other(cluster):
    teams = await share(cluster)
    for number, role in enumerate(("web", "data"), start=1):
        await teams.admin.do(wire.KillTaskByOperator(0, f"fw-{number}", f"{role}-0"))
    events = await read_events(await cluster.connect("web-team"))
    names = {type(each).__name__ for each in events}
    assert {"TaskLaunched", "TaskUpdated", "KillRequested", "QuotaSet", "AgentAdmitted"} <= names
    assert not names & {"UserAdded", "RuleSet", "AuditRecorded", "JoinTokenCreated"}
    text = repr(events).replace("data=b''", "")
    assert "argument-of-web-0" in text
    assert "data" not in text
    assert "fw-2" not in text


@secured()
async def test_reusing_the_name_of_a_removed_space_reveals_none_of_its_contents(cluster):
    teams = await share(cluster)
    await teams.schedulers["data"].keep(RemoveSpace(0, "data-space"))
    await teams.schedulers["web"].keep(Transact(0, "data-space", changes=(Change("k", b"v"),)))
    assert cluster.state.spaces.by_name["data-space"].owner == "web-team"
    assert "of-data" not in repr(await read_events(await cluster.connect("web-team")))


@secured()
async def test_events_hide_verifiers_and_stored_values_from_an_administrator_too(cluster):
    teams = await share(cluster)
    events = await read_events(teams.admin)
    assert {each.verifier for each in events if hasattr(each, "verifier")} == {SecretVerifier()}
    assert "key-of-web" in repr(events)
    assert "value-of-web" not in repr(events)


@secured()
async def test_replay_shows_an_earlier_state_under_the_present_rules(cluster):
    teams = await share(cluster)
    web = await cluster.connect("web-team")
    before = await replay(web)
    await teams.admin.do(wire.SetWeight(0, "web", 7000))
    assert [each.weight_milli for each in (await replay(web)).roles] == [7000]
    assert await replay(web, until_index=before.index) == before
    assert await replay(web, until_ns=before.stamp_ns) == before
    assert [each.status.task_id for each in before.tasks] == ["web-0"]
    assert [each.space for each in before.spaces] == ["web-space"]
    assert "data" not in repr(before).replace("data=b''", "")
    await teams.admin.do(wire.GrantAccess(0, rule("web-team", "view", "other")))
    await teams.admin.do(wire.RevokeAccess(0, rule("web-team", role="web")))
    assert not (await replay(web, until_index=before.index)).tasks
    await teams.admin.ask(wire.CompactLog())
    assert (await web.ask(wire.ReplayState(0, before.index))).reason == "OUT_OF_RANGE"
    assert len((await replay(teams.admin)).tasks) == 2


@secured()
async def test_large_replay_arrives_in_parts_and_only_on_its_own_connection(cluster):
    await share(cluster)
    web, data = await cluster.connect("web-team"), await cluster.connect("data-team")
    whole = (await web.ask(wire.ReplayState())).content
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("master.rpc.filtered_replay.PART_BYTES", len(whole) // 2 + 1)
        first = await web.ask(wire.ReplayState())
        rest = wire.ReplayState(offset=int(first.next))
        assert (await data.ask(rest)).reason == "NOT_NOW"
        assert first.content + (await web.ask(rest)).content == whole


@secured()
async def test_explanation_does_not_name_the_roles_that_are_ahead(cluster):
    teams = await share(cluster)
    await teams.admin.do(wire.SetWeight(0, "data", 900_000))
    for scheduler in teams.schedulers.values():
        await scheduler.do(calls.Revive())
    question = wire.Explain(framework_id="fw-1")
    for name, ahead in (("admin", "data"), ("web-team", "[hidden]")):
        findings = (await (await cluster.connect(name)).ask(question)).findings
        assert [each.examples for each in findings if each.reason == "TURN"] == [(ahead,)]


@secured()
async def test_refusal_does_not_name_the_tasks_of_another_team(cluster):
    teams = await share(cluster)
    everything = cluster.state.agents["a1"].total
    request = wire.ReserveByOperator(0, "a1", "all", "web", everything)
    assert "fw-2/data-0" in (await teams.admin.ask(request)).text
    web = await cluster.connect("web-team")
    for each in (request, wire.ReserveByOperator(0, "a1", "all", "web", everything, plan=True)):
        text = (await web.ask(each)).text
        assert ("fw-1/web-0" in text, "data-0" in text) == (True, False), text


@secured()
async def test_shared_scheduler_is_found_by_every_team_but_shows_each_only_its_part(cluster):
    teams = await share(cluster)
    await cluster.add_user("scheduler", ("developer check",))
    labels = (Label("address", "s1:8080"),)
    scheduler, _ = await cluster.subscribe("scheduler", "data", name="services", labels=labels)
    await cluster.launch(scheduler, teams.agent, task("shared-0"))
    web, data = await cluster.connect("web-team"), await cluster.connect("data-team")
    _, shared = (await web.ask(wire.ListFrameworks())).frameworks
    assert (shared.labels, shared.roles, shared.tasks) == (labels, (), 0)
    assert shared.allocated.is_empty
    refused = await data.ask(wire.RemoveFramework(0, shared.framework_id))
    assert "`kill` in the whole cluster" in refused.text
    await data.do(wire.KillTaskByOperator(0, shared.framework_id, "shared-0"))


@secured()
async def test_principal_without_rules_sees_nothing(cluster):
    await share(cluster)
    client = await cluster.add_user("new")
    for request in (wire.ListAgents(), wire.ListTasks(), wire.ListMasters(), wire.ReplayState()):
        assert "lacks the permission `view` in any role" in (await client.ask(request)).text
