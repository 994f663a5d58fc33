"""An agent joins with a token, against a master that only creates principals."""

import asyncio
import stat
from pathlib import Path

import pytest
import uvloop

from agent.config import AgentConfig
from agent.paths import Paths
from agent.rpc import join
from agent.rpc.join import AgentIdentity
from protocol.codecs.operator import decode_operator_message, encode_operator_message
from protocol.credentials import Credentials, CredentialsError
from protocol.messages.link import Leader, LinkRole
from protocol.messages.operator import ChangeOnce, Done
from protocol.security.directory import ALL_ROLES, Account, make_secret_verifier, to_verifier
from protocol.security.tokens import new_token
from protocol.support.private_files import replace_private
from protocol.support.settings import ConfigError
from protocol.transport.server import Server, ServerConfig

TOKEN = new_token()


class Master:
    def __init__(self):
        self.verifiers = {TOKEN.principal: make_secret_verifier(TOKEN.secret)}
        self.joins = 0

    def find(self, hello):
        found = self.verifiers.get(hello.principal)
        return found and Account(
            hello.principal, (to_verifier(found),), found.iterations, ALL_ROLES
        )

    def received(self, peer, payload, epoch):
        outer = decode_operator_message(payload)
        request = decode_operator_message(outer.change) if isinstance(outer, ChangeOnce) else outer
        self.verifiers[f"agent:{request.agent_id}"] = request.verifier
        self.joins += 1
        peer.send(encode_operator_message(Done(outer.call)))

    def connected(self, peer):
        peer.send_leader(Leader("master", 1, is_me=True))

    def disconnected(self, peer, reason):
        return


@pytest.fixture(autouse=True)
def _token_file(tmp_path, monkeypatch):
    monkeypatch.setattr(join, "RETRY_FIRST_S", 0.001)
    monkeypatch.setattr(join, "RETRY_MAX_S", 0.01)
    (tmp_path / "token").write_text(f"{TOKEN.text}\n")


def identity_in(directory, address="127.0.0.1:9", **settings):
    settings.setdefault("join_token_file", str(directory / "token"))
    config = AgentConfig(masters=(address,), work_dir=str(directory), **settings).checked()
    return AgentIdentity(config, Paths(str(directory)))


def join_with(master, directory, meanwhile=None, **settings):
    async def run():
        roles = dict.fromkeys((LinkRole.OPERATOR, LinkRole.AGENT), master)
        server = Server(ServerConfig("master", "", Credentials({})), roles, directory=master)
        address = f"127.0.0.1:{await server.start('127.0.0.1', 0)}"
        if meanwhile:
            asyncio.get_running_loop().call_later(0.2, meanwhile)
        try:
            return await asyncio.wait_for(
                identity_in(directory, address, **settings).join("a1"), 60
            )
        finally:
            await server.stop()

    return uvloop.run(run())


def test_joined_agent_needs_neither_the_token_nor_a_credentials_file(tmp_path):
    joined = join_with(Master(), tmp_path)
    path = Paths(str(tmp_path)).secret
    assert [stat.S_IMODE(each.stat().st_mode) for each in (path.parent, path)] == [0o700, 0o600]
    (tmp_path / "token").unlink()
    for restarted in (identity_in(tmp_path), identity_in(tmp_path, join_token_file="")):
        assert not restarted.may_join
        assert not restarted.credentials.principals
        secret = restarted.identify("a1").credentials.secret_of("agent:a1")
        assert secret == joined.credentials.secret_of("agent:a1") == path.read_text().strip()


def test_join_that_a_crash_interrupted_resumes_without_the_token(tmp_path):
    master, path = Master(), Paths(str(tmp_path)).secret
    join_with(master, tmp_path)
    path.rename(path.with_suffix(".pending"))
    del master.verifiers[TOKEN.principal]
    assert join_with(master, tmp_path).principal == "agent:a1"
    assert (master.joins, path.exists()) == (1, True)


def test_agent_whose_principal_was_removed_joins_again_with_a_token(tmp_path):
    master = Master()
    join_with(master, tmp_path)
    del master.verifiers["agent:a1"]
    join_with(master, tmp_path)
    assert "agent:a1" in master.verifiers


def test_new_agent_waits_for_a_valid_token(tmp_path):
    (tmp_path / "token").write_text(new_token().text)
    joined = join_with(Master(), tmp_path, lambda: (tmp_path / "token").write_text(TOKEN.text))
    assert joined.principal == "agent:a1"


def test_existing_agent_keeps_its_credentials_if_the_token_is_refused(tmp_path):
    (tmp_path / "token").write_text(new_token().text)
    credentials = str(tmp_path / "credentials")
    replace_private(credentials, "worker secret agent\n")
    assert join_with(Master(), tmp_path, credentials=credentials).principal == "worker"
    restarted = identity_in(tmp_path, credentials=credentials, join_token_file="")
    assert restarted.identify("a1").principal == "worker"


def test_unusable_files_are_named_at_startup(tmp_path):
    with pytest.raises(ConfigError, match="pass either --join-token-file FILE"):
        identity_in(tmp_path, join_token_file="")
    with pytest.raises(CredentialsError, match=r"join token file .*absent"):
        identity_in(tmp_path, join_token_file=str(tmp_path / "absent"))
    (tmp_path / "token").write_text(TOKEN.text[:-1])
    with pytest.raises(CredentialsError, match="token is incomplete"):
        identity_in(tmp_path)
    Paths(str(tmp_path)).secret.parent.mkdir()
    Paths(str(tmp_path)).secret.write_text("")
    with pytest.raises(CredentialsError, match="is damaged; delete it"):
        identity_in(tmp_path)


def test_token_and_secret_are_hidden_from_tasks():
    hidden = AgentConfig(work_dir="/srv/agent", join_token_file="/srv/token").secrets
    assert {Path("/srv/token"), Paths("/srv/agent").secret.parent} <= set(map(Path, hidden))
