"""The audit trail, and the checks that schedulers make for their users."""

from master.core.acl import audit
from master.core.events import AuditRecorded
from master.core.state import State
from protocol.messages import operator as wire
from protocol.model.access import DENIED
from tests.unit.master.acl.secured import secured
from tests.unit.master.acl.two_teams import share

RUN_WEB, RUN_DATA = wire.Permission("run", "web"), wire.Permission("run", "data")


async def records_of(teams, principal):
    found = (await teams.admin.ask(wire.ListAudit(principal=principal))).records
    return [(each.action, each.role, each.text) for each in found]


@secured()
async def test_trail_names_the_changes_and_the_tasks_that_a_principal_entered(cluster):
    teams = await share(cluster)
    web = await cluster.connect("web-team")
    await web.ask(wire.IssueGrant(0, "exec", "fw-1", "web-0", detail="sh\n\x1b[2J"))
    await web.ask(wire.IssueGrant(0, "logs", "fw-1", "web-0"))
    await web.ask(wire.SetWeight(0, "web", 5000))  # Refused.
    await web.do(wire.SetWeight(0, "web/shop", 5000, plan=True))
    await web.do(wire.KillTaskByOperator(0, "fw-1", "web-0", 5 * 10**9))
    assert await records_of(teams, "web-team") == [
        ("run", "web", "registered framework fw-1 (f) in web"),
        ("exec", "web", "entered task fw-1/web-0 on agent a1: sh\\n\\x1b[2J"),
        ("kill", "web", "kill task framework_id=fw-1 task_id=web-0 grace=5s"),
    ]
    await teams.admin.ask(wire.IssueGrant(0, "logs", "fw-2", "data-0"))
    await teams.admin.do(wire.AddMaster(0, "m2:7000"))
    of_admin = await records_of(teams, "admin")
    assert of_admin[:2] == [
        ("users", "", "added principal viewer"),
        ("acl", "", "viewer has viewer in role web"),
    ]
    assert ("quota", "web", "set quota role=web limit=cpus:64") in of_admin
    assert of_admin[-2:] == [
        ("logs", "data", "read the files of task fw-2/data-0 on agent a1"),
        ("membership", "", "requested: add master address=m2:7000"),
    ]
    every = (await teams.admin.ask(wire.ListAudit())).records
    assert [each.number for each in every] == list(range(1, len(every) + 1))
    assert (await teams.admin.ask(wire.ListAudit(0, "3"))).records == every[3:]
    assert (await teams.admin.ask(wire.ListAudit(since_ns=every[-1].stamp_ns))).records == every[
        -1:
    ]


def test_busy_principal_displaces_only_its_own_records(monkeypatch):
    monkeypatch.setattr(audit, "RECORDS_MAX", 10)
    state = State()
    for name in ("admin", "admin", *["web-team"] * 100):
        audit.apply_audit_recorded(state, AuditRecorded(name, "run"))
    numbers = {name: [r.number for r in found] for name, found in state.access.audit.items()}
    assert numbers == {"admin": [1, 2], "web-team": list(range(95, 103))}


@secured()
async def test_scheduler_checks_and_audits_for_other_principals(cluster):
    teams = await share(cluster)
    scheduler = await cluster.add_user("scheduler", ("check",))
    for name, expected in (("web-team", True), ("absent", False), ("master", False)):
        found = await scheduler.ask(wire.CheckAccess(0, name, (RUN_WEB, RUN_DATA)))
        assert [each.is_allowed for each in found.verdicts] == [expected, False]
    bad = wire.CheckAccess(0, "", (wire.Permission("fly"),))
    assert (await scheduler.ask(bad)).reason == "BAD_RULE"
    await scheduler.do(wire.RecordAudit(0, "web-team", "run", "web", "applied shop"))
    last = (await records_of(teams, "web-team"))[-1]
    assert last == ("run", "web", "applied shop (reported by scheduler)")


@secured()
async def test_scheduler_token_serves_only_the_scheduler_that_it_was_issued_for(cluster):
    teams = await share(cluster)
    viewer = await cluster.connect("viewer")
    issued = await viewer.ask(wire.IssueSchedulerToken(0, "fw-1"))
    assert issued.is_required
    check = wire.CheckAccess(0, "admin", (RUN_WEB,), issued.token)
    web, data = await cluster.connect("web-team"), await cluster.connect("data-team")
    found = await web.ask(check)
    assert (found.principal, found.verdicts[0].is_allowed) == ("viewer", False)
    assert (await data.ask(check)).reason == "INVALID_TOKEN"
    elsewhere = wire.RecordAudit(0, "", "kill", "data", "forged", issued.token)
    assert (await web.ask(elsewhere)).reason == DENIED
    await teams.admin.do(wire.RemoveUser(0, "viewer"))
    assert (await web.ask(check)).reason == "INVALID_TOKEN"
