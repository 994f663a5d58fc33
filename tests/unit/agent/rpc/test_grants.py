"""The master's signer, the client and the agent's server, over a real TLS connection."""

import asyncio
import functools
from dataclasses import replace
from types import SimpleNamespace

import pytest
import uvloop

from agent.core.state import State
from agent.paths import Paths
from agent.rpc.grant_verifier import GrantVerifier
from agent.rpc.operator_server import OperatorServer
from agent.rpc.sandbox_files import SandboxFiles
from agent.usage import statistics
from agent.usage.series import Series
from master.rpc.grants import GrantSigner, Permit
from master.rpc.sessions import Sessions
from protocol.credentials import Credential, Credentials
from protocol.errors import Denied
from protocol.messages.agent import AgentUsage, RegisterAgent
from protocol.messages.link import LinkRole
from protocol.messages.operator import (
    Diagnose,
    ExecInTask,
    Failed,
    IssueGrant,
    ListUsage,
    ReadFile,
)
from protocol.messages.values import ContainerUsage, TaskDescription
from protocol.model.access import DENIED
from protocol.security.grants import TTL_NS
from protocol.security.handshake import LinkIdentity
from protocol.transport import agent_client
from protocol.transport.operator_client import OperatorClient
from protocol.transport.server import Server, ServerConfig

OWN = Credentials({"web-team": Credential("secret")})
USER = LinkIdentity(LinkRole.OPERATOR, "test", "web-team", OWN)
LAUNCHES = {"web": 1, "cache": 2, "ledger": 3}
ROLES = {"web": "eng", "cache": "eng/cache", "ledger": "data"}


class AgentConnection:
    """The leader's end of an agent's connection. The signer uses only its identity."""


class World:
    """One agent, and a leader that grants `web-team` everything in the role `eng`."""

    def __init__(self, directory):
        self.paths, self.state, self.series = Paths(str(directory)), State(), Series()
        self.launches, self.issued, self.clients, self.port = dict(LAUNCHES), 0, [], 0
        for task, launch in LAUNCHES.items():
            self.launch(task, launch)

    def launch(self, task, launch):
        sandbox = self.paths.sandbox("f1", task, launch)
        sandbox.mkdir(parents=True)
        (sandbox / "stdout").write_text(f"{task}.{launch}")
        self.state.live[f"f1/{task}"] = self.launches[task] = launch
        self.state.tasks[launch] = SimpleNamespace(
            framework_id="f1", role=ROLES[task], description=TaskDescription(task_id=task)
        )
        self.series.add(launch, ContainerUsage())

    async def start_agent(self, credentials=None, *, sends_key=True):
        self.grants = GrantVerifier("a1")
        files = SandboxFiles(self.paths, lambda: self.state)
        operators = OperatorServer(files, None, lambda: self.state, self.series, self.grants)
        config = ServerConfig("a1", "", credentials or Credentials({}))
        self.server = Server(config, {LinkRole.OPERATOR: operators}, directory=self.grants)
        self.port = await self.server.start("127.0.0.1", self.port)
        self.address = f"127.0.0.1:{self.port}"
        sessions, self.peer = Sessions(), AgentConnection()
        sessions.agents.bind("a1", self.peer)
        self.signer = GrantSigner(sessions)
        key = self.grants.key if sends_key else b""
        self.signer.observe(self.peer, RegisterAgent(grant_key=key, clock_ns=self.grants.now_ns()))

    async def is_encrypted(self):
        return True

    async def ask(self, request, deadline_s=None):
        if request.task_id == "ledger":
            return Failed(0, DENIED, "web-team lacks `logs` in role data")
        self.issued += 1
        return self.sign(request.action, request.task_id)

    def sign(self, action, task_id, principal="web-team", agent="a1", *, is_encrypted=True):
        launch = self.launches.get(task_id)
        task = SimpleNamespace(framework_id="f1", task_id=task_id, launch=launch)
        permit = Permit(principal, action, agent, self.address, task if launch else None, ("eng",))
        return self.signer.sign(0, permit, is_encrypted=is_encrypted)

    def advance_agent_clock(self, by_ns):
        now_ns = self.grants.now_ns
        self.grants.now_ns = lambda: now_ns() + by_ns

    async def connect(self, action="logs", task="web"):
        request = IssueGrant(action=action, framework_id="f1", task_id=task, agent_id="a1")
        self.clients.append(
            await agent_client.connect_with_grant(self, USER, request, self.address)
        )
        return self.clients[-1]

    async def present(self, grant):
        """Connect with one grant, as a client that never renews it."""
        secret = OWN.with_secret("grant", grant.secret)
        identity = replace(USER, principal="grant", credentials=secret, ticket=grant.ticket)
        self.clients.append(await OperatorClient.connect_agent(self.address, identity))
        return self.clients[-1]


def in_world(test):
    async def run(directory):
        world = World(directory)
        await world.start_agent()
        try:
            async with asyncio.timeout(60):
                await test(world)
        finally:
            for client in world.clients:
                await client.close()
            await world.server.stop()

    def wrapper(tmp_path):
        uvloop.run(run(tmp_path))

    functools.update_wrapper(wrapper, test)
    del wrapper.__wrapped__  # pytest would take the fixtures from its signature.
    return wrapper


def read(task):
    return ReadFile(framework_id="f1", task_id=task, file="stdout")


@in_world
async def test_grant_covers_one_action_on_one_task(world):
    client = await world.present(world.sign("logs", "web"))
    assert (await client.ask(read("web"))).content == b"web.1"
    enter = ExecInTask(framework_id="f1", task_id="web", command=("true",))
    for request in (read("ledger"), read(""), enter, ListUsage(), Diagnose()):
        assert (await client.ask(request)).reason == "GRANT_NEEDED"


@in_world
async def test_changed_claim_fails_the_handshake(world):
    grant = world.sign("logs", "web")
    changed = replace(grant, ticket=grant.ticket.replace(b'"logs"', b'"exec"'))
    with pytest.raises(Denied, match="WRONG_SECRET"):
        await world.present(changed)
    with pytest.raises(Denied, match="BAD_GRANT"):
        await world.present(replace(grant, ticket=b"{}"))


@in_world
async def test_added_grant_needs_its_secret_and_the_same_principal(world):
    client = await world.present(world.sign("logs", "web"))
    unproved = replace(world.sign("logs", "ledger"), secret="é")
    for grant in (unproved, world.sign("logs", "ledger", "data-team")):
        assert (await client.ask(grant)).reason == "BAD_GRANT"
    assert (await client.ask(read("ledger"))).reason == "GRANT_NEEDED"


@in_world
async def test_client_requests_a_grant_for_each_further_task(world):
    client = await world.connect()
    for _ in range(2):
        assert (await client.ask(read("cache"))).content == b"cache.2"
        assert (await client.ask(read("web"))).content == b"web.1"
    assert (await client.ask(read("ledger"))).reason == DENIED
    assert (world.issued, world.server.peers) == (2, 1)
    with pytest.raises(Denied, match="lacks `logs` in role data"):
        await world.connect(task="ledger")


@in_world
async def test_expired_grant_is_refused_and_renewed(world):
    grant = world.sign("logs", "web")
    stale, renewing = await world.present(grant), await world.connect()
    world.advance_agent_clock(2 * TTL_NS)
    assert (await stale.ask(read("web"))).reason == "GRANT_NEEDED"
    with pytest.raises(Denied, match="BAD_GRANT"):
        await world.present(grant)
    world.signer.observe(world.peer, AgentUsage(clock_ns=world.grants.now_ns()))
    assert (await renewing.ask(read("web"))).content == b"web.1"


@in_world
async def test_grant_does_not_extend_to_a_later_launch(world):
    stale, renewing = await world.present(world.sign("logs", "web")), await world.connect()
    world.launch("web", 4)
    assert (await stale.ask(read("web"))).reason == "GRANT_NEEDED"
    assert (await renewing.ask(read("web"))).content == b"web.4"
    del world.state.live["f1/web"]
    assert (await stale.ask(read("web"))).content == b"web.1"


@in_world
async def test_client_continues_after_the_agent_restarts(world):
    client = await world.connect()
    await world.server.stop()
    await world.start_agent()
    assert (await client.ask(read("web"), 50)).content == b"web.1"


@in_world
async def test_removal_of_a_principal_closes_its_connections(world):
    grant = world.sign("logs", "web")
    await world.present(grant)
    other = await world.present(world.sign("logs", "ledger", "data-team"))
    await asyncio.sleep(0.01)  # The loop's clock has a resolution of a millisecond.
    world.grants.revoke("web-team")
    assert [peer.principal for peer in world.server.open_peers] == ["data-team"]
    with pytest.raises(Denied, match="BAD_GRANT"):
        await world.present(grant)
    assert (await other.ask(read("ledger"))).content == b"ledger.3"


@in_world
async def test_usage_of_an_agent_lists_only_the_granted_roles(world):
    world.launch("ledger", 4)
    world.launch("web", 5)
    client, request, found = await world.connect("view", ""), ListUsage(), []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(statistics, "USAGES_MAX", 2)
        for _ in range(2):
            page = await client.ask(request)
            found += [each.launch for each in page.usages]
            request = ListUsage(after=found[-1])
    assert (found, page.is_more) == ([1, 2, 5], False)
    assert (await client.ask(Diagnose())).reason == DENIED


@in_world
async def test_grant_is_empty_without_encryption_or_an_admitted_agent(world):
    assert not world.sign("logs", "web", is_encrypted=False).secret
    assert not world.sign("logs", "web", agent="a2").secret


@in_world
async def test_agent_without_a_key_is_reached_with_the_callers_secret(world):
    await world.server.stop()
    await world.start_agent(OWN, sends_key=False)
    assert (await (await world.connect()).ask(read("web"))).content == b"web.1"
    await world.server.stop()
    await world.start_agent(sends_key=False)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(agent_client, "REGISTRATION_S", 0)
        with pytest.raises(Denied, match="accepts neither a grant nor your secret"):
            await world.connect()
