"""Every call of the masters' APIs, sent by every kind of caller to a real master.

The calls aim at the objects of role web. `viewer` has the set viewer there, the own team has the
set admin there, and the other team has the set admin in role data.
"""

import asyncio
from dataclasses import replace
from typing import get_args

import pytest

from master.core.acl.requirements import REQUIREMENTS
from master.core.snapshot import digest
from protocol.codecs.operator import decode_operator_message, encode_operator_message
from protocol.errors import Denied
from protocol.messages import agent as agents
from protocol.messages import framework as calls
from protocol.messages import operator as wire
from protocol.messages.link import LinkRole
from protocol.messages.values import Booking, Quantity, Volume, VolumeState
from protocol.model.stored_content import digest_of_content
from protocol.resources import parse_resources
from quorate.testing.cluster import EPOCH_S
from rlog.kv import messages as kv
from rlog.kv.packed import pack
from tests.unit.master.acl.secured import TOKEN, play, rule, task, verifier
from tests.unit.master.acl.two_teams import CPU, share
from tests.unit.master.leader import registration, subscription

CALLERS = ("", "viewer", "data-team", "web-team", "agent:a1", "admin")
HOUR_NS = 3600 * 10**9
TOMORROW_NS = int(EPOCH_S * 10**9) + 24 * HOUR_NS
TASK_SIZE = (*CPU, Quantity("mem", 64 << 20))
ONE_CPU = parse_resources("cpus:1")

OK, NO = "OK", "PERMISSION_DENIED"
ANON, LINK = "SECRET_NEEDED", "WRONG_ROLE"  # The handshake refuses these callers.
# The columns are: anonymous, viewer, other team, own team, agent, admin.
EVERY_USER = (ANON, OK, OK, OK, LINK, OK)
VIEWERS = (ANON, OK, NO, OK, LINK, OK)
TEAM = (ANON, NO, NO, OK, LINK, OK)
ADMIN = (ANON, NO, NO, NO, LINK, OK)
AGENTS_ONLY = (ANON, "CLOSED", "CLOSED", "CLOSED", LINK, "CLOSED")


def allowed_but(reason, row=ADMIN):
    """The authorized callers pass the check, and the scene then refuses the request itself."""
    return tuple(reason if each == OK else each for each in row)


KILL = wire.KillTaskByOperator(0, "fw-1", "web-0")
EXPLAIN = wire.Explain(role="web")
LISTS = (
    *(wire.ListAgents, wire.ListFrameworks, wire.ListTasks, wire.ListOffers, wire.ListRoles),
    *(wire.ListQuotas, wire.ListPolicies, wire.ListReservations, wire.ListVolumes),
    *(wire.ListWindows, wire.ListBookings, wire.ListOperations, wire.ListUsers, wire.ListRules),
)
BOOKING = Booking("noon", "web", 1000, cron="0 12 * * *", duration_ns=HOUR_NS)
OPERATOR_TABLE = [
    *((each(), EVERY_USER) for each in LISTS),  # test_filtering.py checks their contents.
    (wire.ListMasters(), EVERY_USER),
    (wire.ShowGuard(), EVERY_USER),
    (EXPLAIN, VIEWERS),
    (wire.Explain(framework_id="fw-1"), VIEWERS),
    (wire.Explain(framework_id="fw-1", task_id="web-0"), VIEWERS),
    (wire.AskMember(0, encode_operator_message(EXPLAIN)), VIEWERS),
    (wire.AskMember(0, encode_operator_message(wire.ListAudit())), ADMIN),
    (KILL, TEAM),
    (wire.ChangeOnce(0, "token", encode_operator_message(KILL)), TEAM),
    (wire.ResizeTaskByOperator(0, "fw-1", "web-0", parse_resources("cpus:2")), TEAM),
    (wire.ResizeTaskByOperator(0, "fw-1", "web-0", parse_resources("cpus:2"), plan=True), TEAM),
    (wire.RemoveFramework(0, "fw-1"), TEAM),
    (wire.IssueGrant(0, "view", "fw-1", "web-0"), VIEWERS),
    (wire.IssueGrant(0, "view", agent_id="a1"), EVERY_USER),
    (wire.IssueGrant(0, "logs", "fw-1", "web-0"), TEAM),
    (wire.IssueGrant(0, "exec", "fw-1", "web-0"), TEAM),
    (wire.IssueSchedulerToken(0, "fw-1"), (ANON, OK, "UNKNOWN_FRAMEWORK", OK, LINK, OK)),
    (wire.SetWeight(0, "web", 9000), ADMIN),
    (wire.SetWeight(0, "web", 9000, plan=True), ADMIN),
    (wire.SetWeight(0, "web/shop", 9000), TEAM),
    (wire.SetQuota(0, "web"), ADMIN),
    (wire.SetQuota(0, "web/shop", limit=CPU), TEAM),
    (wire.SetQuota(0, "web/shop", guarantee=CPU), ADMIN),
    (wire.SetQuota(0, "web/shop", limit=CPU, force=True), ADMIN),
    (wire.SetQuota(0, "web/shop", limit=CPU, others=(wire.RoleQuota("data"),)), ADMIN),
    (wire.SetPolicy(0, "web/shop", least=CPU), TEAM),
    (wire.SetPolicy(0, "web/shop", reclaims=True), ADMIN),
    (wire.SetPolicy(0, "web/shop", is_open=True), ADMIN),
    (wire.ReserveByOperator(0, "a1", "more", "web", ONE_CPU), TEAM),
    (wire.ReserveByOperator(0, "a1", "more", "web", ONE_CPU, force=True), ADMIN),
    (wire.ReserveByOperator(0, "a1", "taken", "web", ONE_CPU, source="data-disk"), ADMIN),
    (wire.UnreserveByOperator(0, "a1", "web-disk", ONE_CPU), TEAM),
    (wire.ChangeVolume(0, "a1", "new", "create", "web-disk", 1 << 25), TEAM),
    (wire.ChangeVolume(0, "a1", "web-volume", "destroy", "data-disk"), TEAM),
    (wire.SetBooking(0, BOOKING), ADMIN),
    (wire.RemoveBooking(0, "web-night"), ADMIN),
    (wire.DeactivateAgent(0, "a1", force=True), ADMIN),
    (wire.ActivateAgent(0, "a1"), ADMIN),
    (wire.DrainAgent(0, "a1", force=True), ADMIN),
    (wire.DeclareGone(0, "a1"), allowed_but("AGENT_CONNECTED")),
    (wire.ScheduleWindow(0, "repair", ("a1",), TOMORROW_NS, force=True), ADMIN),
    (wire.EndWindow(0, "repair"), allowed_but("UNKNOWN_WINDOW")),
    (wire.ShowNeed(0, ("a1",)), ADMIN),
    (wire.LiftGuard(0, HOUR_NS), ADMIN),
    (wire.Diagnose(), allowed_but("UNSUPPORTED")),
    (wire.AddMaster(0, "m2:7000"), ADMIN),
    (wire.PromoteMaster(0, "no port"), allowed_but("REFUSED")),
    (wire.RemoveMaster(0, "no port"), allowed_but("REFUSED")),
    (wire.TransferLeadership(0, "no port"), allowed_but("REFUSED")),
    (wire.CompactLog(), ADMIN),
    (wire.UpgradeLog(), ADMIN),
    (wire.ReadSnapshot(), ADMIN),
    (wire.ReadEntries(0, 1, 1000), ADMIN),
    (wire.ReadEntries(0, 1, 1000, hides_values=True), EVERY_USER),
    (wire.ReplayState(), EVERY_USER),
    (wire.ReadHistory(), allowed_but("NO_HISTORY")),
    (wire.ReadPlacement(), ADMIN),
    (wire.AddUser(0, "new", verifier("new")), ADMIN),
    (wire.RotateUser(0, "web-team", verifier("new"), HOUR_NS), TEAM),
    (wire.RotateUser(0, "admin", verifier("new"), HOUR_NS), ADMIN),
    (wire.RemoveUser(0, "viewer"), ADMIN),
    (wire.SetGroups(0, "web-team", ("admins",)), ADMIN),
    (wire.GrantAccess(0, rule("web-team", "quota", "web")), ADMIN),
    (wire.RevokeAccess(0, rule("viewer", role="web")), ADMIN),
    (wire.EnforceRules(0, False), ADMIN),
    (wire.CheckAccess(0, "", (wire.Permission("run", "web"),)), EVERY_USER),
    (wire.CheckAccess(0, "web-team", (wire.Permission("run", "web"),)), TEAM),
    (wire.CreateJoinToken(0, "f" * 12, verifier("new"), HOUR_NS), ADMIN),
    (wire.RemoveJoinToken(0, TOKEN.token_id), ADMIN),
    (wire.ListJoinTokens(), ADMIN),
    (wire.JoinAgent(0, "a2", verifier("new")), allowed_but("UNKNOWN_TOKEN")),
    (wire.ListAudit(), ADMIN),
    (wire.SetSecret(0, "web", "db", b"value"), TEAM),
    (wire.SetSecret(0, "", "db", b"value"), ADMIN),
    (wire.RemoveSecret(0, "web", "db"), allowed_but("UNKNOWN_SECRET", TEAM)),
    (wire.UploadContent(0, "web", digest_of_content(b"x"), 1, 0, b"x"), TEAM),
    (wire.ListSecrets(), EVERY_USER),
    (wire.ListSecrets(role="web"), VIEWERS),
    (wire.RotateSecretsKey(), ADMIN),
    (wire.ShowSecretsKeys(), ADMIN),
    (wire.RecordAudit(0, "", "run", "web", "applied"), VIEWERS),
    (wire.RecordAudit(0, "web-team", "run", "web", "applied"), TEAM),
    # Agents serve these, to the holder of a grant. The rows of `IssueGrant` decide who gets one.
    (wire.ListFiles(0, "fw-1", "web-0"), AGENTS_ONLY),
    (wire.ReadFile(0, "fw-1", "web-0", "stdout"), AGENTS_ONLY),
    (wire.ExecInTask(0, "fw-1", "web-0", ("sh",)), AGENTS_ONLY),
    (wire.AttachToTask(0, "fw-1", "web-0"), AGENTS_ONLY),
    (wire.StreamInput(), AGENTS_ONLY),
    (wire.ListUsage(), AGENTS_ONLY),
    (wire.SummarizeAgent(), AGENTS_ONLY),
]
OPERATOR_RESPONSES = """Masters Agents Frameworks Tasks OfferList Roles Quotas Reservations Policies
    GuardView Volumes Windows Bookings Operations Explanation Done FileChunk FileList StreamOutput
    StreamEnded SnapshotPart EntriesPart LogCompacted ToldByMember Failed Usages Users Rules
    Verdicts JoinTokens TaskGrant AuditRecords SchedulerToken Diagnosis RecordsPart AgentSummary
    Secrets SecretsKeys UploadProgress"""

# The own team calls as fw-1. The others first subscribe a framework of their own, if they may.
NOT_IN = "NOT_SUBSCRIBED"
OWN_FRAMEWORK = (ANON, NOT_IN, OK, OK, LINK, OK)  # The call can only reach the caller's framework.
UNANSWERED = (ANON, OK, OK, OK, LINK, OK)
OFFER = "the offer to fw-1"
FRAMEWORK_TABLE = [
    (subscription("web"), TEAM),
    (subscription("web/shop", "data"), ADMIN),
    (
        subscription("web", framework_id="fw-1"),
        (ANON, *["OTHER_PRINCIPAL"] * 2, OK, LINK, "OTHER_PRINCIPAL"),
    ),
    (
        subscription("web", token="token-web"),
        (ANON, *["OTHER_PRINCIPAL"] * 2, OK, LINK, "OTHER_PRINCIPAL"),
    ),
    (calls.SetRoles(0, ("web",)), (ANON, NOT_IN, NO, OK, LINK, OK)),
    (
        calls.Accept(0, (OFFER,), (calls.LaunchTask(task("more")),)),
        (ANON, NOT_IN, "FOREIGN_OFFER", OK, LINK, "FOREIGN_OFFER"),
    ),
    (calls.Decline(0, (OFFER,)), (ANON, NOT_IN, "FOREIGN_OFFER", OK, LINK, "FOREIGN_OFFER")),
    (
        calls.Request(0, "web", (calls.Want(TASK_SIZE, 1),)),
        (ANON, NOT_IN, NO, OK, LINK, "NOT_ITS_ROLE"),
    ),
    (calls.Revive(0, ("web",)), (ANON, NOT_IN, "NOT_ITS_ROLE", OK, LINK, "NOT_ITS_ROLE")),
    (calls.Suppress(0, ("web",)), (ANON, NOT_IN, "NOT_ITS_ROLE", OK, LINK, "NOT_ITS_ROLE")),
    (calls.Observe(0, "web"), (ANON, NOT_IN, NO, "NOT_OPEN", LINK, "NOT_ITS_ROLE")),
    (calls.Transact(0, "web"), (ANON, NOT_IN, "NOT_ITS_ROLE", "NOT_OPEN", LINK, "NOT_ITS_ROLE")),
    (
        calls.ResizeTask(0, "web-0", ONE_CPU),
        (ANON, NOT_IN, "UNKNOWN_TASK", OK, LINK, "UNKNOWN_TASK"),
    ),
    (calls.KillTasksCall(0, (calls.KillTask("web-0"),)), OWN_FRAMEWORK),
    (calls.Reconcile(0, ("web-0",)), OWN_FRAMEWORK),
    (calls.ReconcileOperations(), OWN_FRAMEWORK),
    (calls.AnswerInverse(), OWN_FRAMEWORK),
    (calls.Teardown(), OWN_FRAMEWORK),
    (calls.Leave(), OWN_FRAMEWORK),
    (calls.Acknowledge((calls.Acknowledgement("web-0", 1, 1),)), UNANSWERED),
    (calls.AcknowledgeOperations(("any",)), UNANSWERED),
    (calls.Note("web-0", b"note"), UNANSWERED),
]
FRAMEWORK_RESPONSES = """Subscribed CallDone Offers Rescinded Updates FrameworkFailed Kept Recalls
    OperationUpdates InverseOffers InverseRescinded ClusterView Transacted"""

# Each of these travels in a `Keep`. A space admits only its owner, whatever the rules say.
OWNER = (ANON, NO, "OTHER_OWNER", OK, LINK, "OTHER_OWNER")
SPACE = "web-space"
SPACE_TABLE = [
    (kv.Transact(0, SPACE, changes=(kv.Change("key", b"value"),)), OWNER),
    (kv.Store(0, SPACE, keys="key", values=pack([b"value"])), OWNER),
    (kv.Fetch(0, SPACE, "key-of-web"), OWNER),
    (kv.ListNames(0, SPACE), OWNER),
    (kv.ReadChanges(0, SPACE), OWNER),
    (kv.DescribeSpace(0, SPACE), OWNER),
    (kv.RemoveSpace(0, SPACE), OWNER),
    (kv.AcquireLease(0, SPACE, "lease", "holder", HOUR_NS), OWNER),
    (kv.RenewLease(0, SPACE, "lease", 1), allowed_but("FENCED", OWNER)),
    (kv.ReleaseLease(0, SPACE, "lease", 1), allowed_but("FENCED", OWNER)),
    (kv.ClaimJournal(0, SPACE, name="journal", writer="writer"), OWNER),
    (kv.AppendRecords(0, SPACE, name="j", records=pack([b"x"])), allowed_but("FENCED", OWNER)),
    (kv.TruncateJournal(0, SPACE, "j"), allowed_but("FENCED", OWNER)),
    (kv.ReadRecords(0, SPACE, "j"), OWNER),
]

THE_AGENT = (ANON, LINK, LINK, LINK, OK, LINK)
AGENT_TABLE = [
    (registration("a1", "cpus:16;mem:8GiB;disk:100GiB"), THE_AGENT),
    (registration("a2"), allowed_but("CLOSED", THE_AGENT)),
    (agents.StatusUpdates(), THE_AGENT),
    (agents.VolumeReports(), THE_AGENT),
    (agents.AgentUsage(), THE_AGENT),
    (agents.FetchContent(1, "", 0, "fw-1", "web-0"), THE_AGENT),
    (agents.FetchSecret(1, "db", "fw-1", "web-0"), THE_AGENT),
    (agents.PassedNote("fw-1", "web-0"), THE_AGENT),
]
AGENT_RESPONSES = """AgentRegistered AgentRefused AcknowledgeStatuses LaunchTasks KillTasks
    KeepVolumes RemoveVolumes ResizeTasks RevokeGrants UsageCounted SecretFetched ContentFetched"""


def rows(table):
    ids = [f"{number}-{type(request).__name__}" for number, (request, _) in enumerate(table)]
    return pytest.mark.parametrize(("request_", "expected"), table, ids=ids)


def outcome_of(answer):
    if answer is None:
        return "CLOSED"
    if isinstance(answer, wire.ToldByMember):
        return outcome_of(decode_operator_message(answer.answer))
    if isinstance(answer, wire.Failed | kv.SpaceRefused | agents.AgentRefused):
        if answer.reason == NO:
            assert "lacks the permission `" in answer.text
        return answer.reason
    return getattr(answer, "refused", "") or OK


def run_row(send, expected):
    """Return each caller's outcome. The administrator gets an untouched cluster if it needs one."""
    outcomes = {}

    async def scenario(cluster, callers):
        teams = await share(cluster)
        volume = cluster.state.agents["a1"].volumes["web-volume"]
        ready = Volume(volume.id, volume.number, size_bytes=1 << 25, state=VolumeState.READY)
        teams.agent.send(agents.VolumeReports((agents.VolumeReport(ready),)))
        await asyncio.sleep(0.1)
        for caller in callers:
            try:
                outcomes[caller] = await send(teams, caller)
            except Denied as refusal:
                outcomes[caller] = refusal.code

    others = [each for each in CALLERS if each != "web-team"]
    if expected[3] == expected[5] == OK and expected[1] != OK:
        play(lambda cluster: scenario(cluster, ["admin"]))
        others.remove("admin")
    play(lambda cluster: scenario(cluster, [*others, "web-team"] if expected[3] == OK else CALLERS))
    return tuple(outcomes[each] for each in CALLERS)


def web_objects(state):
    return repr((state.frameworks["fw-1"], state.tasks["fw-1/web-0"], state.spaces.by_name[SPACE]))


@rows(OPERATOR_TABLE)
def test_operator_call(request_, expected):
    async def send(teams, caller):
        client, before = await teams.cluster.connect(caller), digest(teams.cluster.state)
        outcome = outcome_of(await client.ask(request_))
        assert outcome != NO or digest(teams.cluster.state) == before
        return outcome

    assert run_row(send, expected) == expected


@rows(FRAMEWORK_TABLE)
def test_framework_call(request_, expected):
    async def send(teams, caller):
        cluster, own = teams.cluster, teams.schedulers["web"]
        if caller == "web-team" and not isinstance(request_, calls.Subscribe):
            client = own
        else:
            client = await cluster.connect(caller, LinkRole.FRAMEWORK)
            if not isinstance(request_, calls.Subscribe):
                await client.ask(subscription("data"))
                await client.ask(calls.Suppress())
                if caller != "viewer":
                    await cluster.silence(client)
        sent = request_
        if OFFER in getattr(sent, "offers", ()):
            await own.do(calls.Revive())
            sent = replace(sent, offers=((await own.offer()).offer_id,))
        before = web_objects(cluster.state)
        if hasattr(sent, "call"):
            outcome = outcome_of(await client.ask(sent))
        else:
            client.send(sent)
            outcome = OK
        await asyncio.sleep(0.1)
        if caller != "web-team":
            assert web_objects(cluster.state) == before
            assert "RUNNING" not in repr(client.inbox)
        return outcome

    assert run_row(send, expected) == expected


@rows(SPACE_TABLE)
def test_space_request(request_, expected):
    async def send(teams, caller):
        client = await teams.cluster.connect(caller, LinkRole.FRAMEWORK)
        return outcome_of(await client.keep(request_))

    assert run_row(send, expected) == expected


@rows(AGENT_TABLE)
def test_agent_message(request_, expected):
    async def send(teams, caller):
        await teams.cluster.connect(caller, LinkRole.AGENT)
        teams.agent.inbox.clear()
        teams.agent.send(request_)
        await asyncio.sleep(0.1)
        refusals = (each for each in teams.agent.inbox if isinstance(each, agents.AgentRefused))
        return outcome_of(next(refusals, OK) if teams.agent.is_open else None)

    assert run_row(send, expected) == expected


@pytest.mark.parametrize(
    ("union", "table", "others"),
    [
        (wire.OperatorMessage, OPERATOR_TABLE, OPERATOR_RESPONSES),
        (calls.FrameworkMessage, FRAMEWORK_TABLE, f"{FRAMEWORK_RESPONSES} Keep"),
        (kv.SpaceRequest, SPACE_TABLE, ""),
        (agents.AgentMessage, AGENT_TABLE, AGENT_RESPONSES),
    ],
    ids=["operator", "framework", "space", "agent"],
)
def test_every_call_in_the_schemas_has_a_row(union, table, others):
    listed = {type(request).__name__ for request, _ in table} | set(others.split())
    assert {each.__name__ for each in get_args(union)} == listed


def test_every_operator_call_that_masters_serve_names_its_permissions():
    served = {type(request) for request, row in OPERATOR_TABLE if row != AGENTS_ONLY}
    assert served - {wire.AskMember, wire.ChangeOnce} == set(REQUIREMENTS)
