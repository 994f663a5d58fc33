"""A running agent that the masters no longer know joins again, or says why it cannot."""

import asyncio
import contextlib
import random
import time
from functools import partial
from types import SimpleNamespace

import pytest

from agent.metrics_hooks import NullAgentHooks
from agent.paths import Paths
from agent.rpc import join, master_session
from agent.rpc.master_session import Session
from observability.diagnosis.refused_agents import check_refusal_file, check_refused_agents
from protocol.credentials import Credentials
from protocol.messages.link import LinkRole
from protocol.security.directory import make_secret_verifier
from protocol.security.tokens import new_token
from protocol.transport.refused_agents import AGENTS_MAX, KEPT_S, RefusedAgents
from protocol.transport.server import Server, ServerConfig
from tests.unit.agent.rpc.test_join import TOKEN, Master, identity_in
from tests.unit.protocol.security.test_rotation import until
from tests.unit.protocol.transport.loopback import QUICK, run_uvloop


@pytest.fixture(autouse=True)
def _token_file(tmp_path, monkeypatch):
    monkeypatch.setattr(join, "RETRY_FIRST_S", 0.001)
    monkeypatch.setattr(master_session, "REJOIN_FIRST_S", 0.01)
    (tmp_path / "token").write_text(TOKEN.text)


@contextlib.asynccontextmanager
async def forgotten_agent(directory, code, *, keeps_token):
    """Let an agent join, then make the master forget it and close its connection with `code`."""
    master, leaders, paths = Master(), asyncio.Queue(), Paths(str(directory))
    roles = dict.fromkeys((LinkRole.OPERATOR, LinkRole.AGENT), master)
    server = Server(ServerConfig("master", "", Credentials({})), roles, directory=master)
    address = f"127.0.0.1:{await server.start('127.0.0.1', 0)}"
    identity = identity_in(directory, address)
    own = await identity.join("a1")
    session = Session((address,), own, random.Random(1), QUICK, NullAgentHooks())
    session.rejoin = partial(identity.rejoin, "a1")
    session.on_accepted, session.on_revoked = identity.note_accepted, identity.note_revoked
    session.on_leader = partial(leaders.put_nowait, None)
    session.start()
    try:
        await leaders.get()
        del master.verifiers["agent:a1" if keeps_token else TOKEN.principal]
        master.verifiers.pop("agent:a1", None)
        server.close_where(lambda peer: True, "test", code)
        yield SimpleNamespace(master=master, server=server, returned=leaders.get, paths=paths)
    finally:
        await session.stop()
        await server.stop()


@pytest.mark.parametrize(
    ("code", "keeps_token", "reason"),
    [("CLOSED", False, "has expired, is used up or is unknown"), ("REVOKED", True, "an operator")],
    ids=["restored", "removed"],
)
def test_agent_is_reported_until_it_gets_a_new_token(tmp_path, code, keeps_token, reason):
    async def main():
        async with forgotten_agent(tmp_path, code, keeps_token=keeps_token) as scene:

            def of_master():
                recent = scene.server.refused_agents.recent(time.monotonic())
                return list(check_refused_agents(recent))

            before = scene.paths.secret.read_text()
            await until(lambda: scene.paths.refusal.exists() and of_master())
            (of_host,) = check_refusal_file(scene.paths.refusal)
            assert reason in of_host.text
            assert "a1 at 127.0.0.1" in of_master()[0].text
            assert "agent:a1" not in scene.master.verifiers
            token = new_token()
            scene.master.verifiers[token.principal] = make_secret_verifier(token.secret)
            (tmp_path / "token").write_text(token.text)
            await scene.returned()
            assert scene.paths.secret.read_text() != before
            assert not [*check_refusal_file(scene.paths.refusal), *of_master()]

    run_uvloop(main())


def test_agent_returns_at_once_if_the_restored_masters_know_its_token(tmp_path):
    async def main():
        async with forgotten_agent(tmp_path, "CLOSED", keeps_token=True) as scene:
            await scene.returned()
            assert scene.master.joins == 2

    run_uvloop(main())


def test_record_of_refused_agents_is_bounded_in_size_and_time():
    refused = RefusedAgents()
    for number in range(3 * AGENTS_MAX):
        refused.add(f"a{number}", "127.0.0.1", 0.0)
    assert len(refused.recent(1.0)) == AGENTS_MAX
    assert not refused.recent(KEPT_S)
