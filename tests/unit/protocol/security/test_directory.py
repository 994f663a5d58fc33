"""Authentication against a directory of accounts: rotation, removal, tickets and `act_as`."""

from dataclasses import replace

import pytest

from protocol.messages.link import LinkRefused, LinkRole, Welcome
from protocol.security import scram
from protocol.security.directory import Account, make_secret_verifier, to_verifier
from protocol.security.handshake import ClientHandshake, ServerHandshake
from tests.unit.protocol.test_handshake import TERMS, greet, refusal_code
from tests.unit.protocol.transport.loopback import (
    connecting,
    credentials_of,
    make_identity,
    run_uvloop,
)

OPERATOR = LinkRole.OPERATOR


class Accounts(dict):
    def find(self, hello):
        return self.get(hello.principal)


def account(principal, *secrets, roles=(OPERATOR,)):
    verifiers = tuple(to_verifier(make_secret_verifier(each, b"s" * 16)) for each in secrets)
    return Account(principal, verifiers, scram.ITERATIONS, frozenset(roles))


def terms(*accounts):
    return replace(TERMS, directory=Accounts({each.principal: each for each in accounts}))


def user(principal, secret, role=OPERATOR, **changes):
    credentials = credentials_of(principal, secret)
    return make_identity(role, principal=principal, credentials=credentials, **changes)


def agreement_of(identity, config):
    client, server, welcome = greet(identity, config)
    assert isinstance(welcome, Welcome), welcome
    client.receive(welcome)
    return server.agreement


def test_either_secret_of_a_rotation_is_accepted():
    rotating = account("web-team", "old", "new")
    for secret, verifier in zip(("old", "new"), rotating.verifiers, strict=True):
        assert agreement_of(user("web-team", secret), terms(rotating)).verifier == verifier
    assert refusal_code(user("web-team", "other"), terms(rotating)) == "WRONG_SECRET"


def test_directory_takes_precedence_over_the_file():
    assert agreement_of(user("root", "open-sesame"), terms()).account.is_from_file
    for shadow in (account("root", "new"), account("root")):
        assert refusal_code(user("root", "open-sesame"), terms(shadow)) == "WRONG_SECRET"


def test_removal_between_challenge_and_proof_is_effective():
    config = terms(account("web-team", "secret"))
    client, server = ClientHandshake(user("web-team", "secret")), ServerHandshake(config)
    proof = client.receive(server.receive(client.first()))
    config.directory.clear()
    assert server.receive(proof).code == "WRONG_SECRET"


@pytest.mark.parametrize("change", [{"ticket": b"other"}, {"ticket": b""}, {"act_as": "web-team"}])
def test_proof_covers_the_ticket_and_act_as(change):
    client = ClientHandshake(user("root", "open-sesame", ticket=b"claims"))
    server = ServerHandshake(terms(account("web-team")))
    answer = server.receive(client.receive(server.receive(replace(client.first(), **change))))
    assert isinstance(answer, LinkRefused)
    assert answer.code == "WRONG_SECRET"


def test_only_a_replica_acts_as_another_principal_and_only_as_a_user():
    config = terms(account("master", "m", roles=[LinkRole.REPLICA]), account("web-team", "w"))
    agreement = agreement_of(user("master", "m", act_as="web-team"), config)
    assert (agreement.principal, agreement.actor) == ("web-team", "master")
    assert agreement_of(user("master", "m", act_as="master"), config).principal == "master"
    assert refusal_code(user("web-team", "w", act_as="root"), config) == "WRONG_ROLE"
    assert refusal_code(user("master", "m", act_as="gone"), config) == "UNKNOWN_PRINCIPAL"
    as_agent = user("master", "m", LinkRole.AGENT, act_as="agents")
    assert refusal_code(as_agent, config) == "WRONG_ROLE"


def test_closed_connection_delivers_nothing_more_and_cannot_return():
    accounts = Accounts({"web-team": account("web-team", "secret")})
    identity = {"principal": "web-team", "credentials": credentials_of("web-team", "secret")}

    async def scene():
        async with connecting(directory=accounts, role=OPERATOR, **identity) as (
            listening,
            calling,
        ):
            peer = await calling.received.peer()
            accounts.clear()
            assert listening.server.close_where(lambda each: each.principal == "root", "gone") == 0
            assert listening.server.close_where(lambda each: each.account, "it was removed") == 1
            peer.send(b"too late")
            assert (await calling.refusal())[0] == "WRONG_SECRET"
            assert calling.received.lost == ["refused by the peer: it was removed"]
            assert not listening.received.payloads

    run_uvloop(scene())
