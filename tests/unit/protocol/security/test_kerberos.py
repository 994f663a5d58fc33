"""Kerberos on the native protocol and for HTTP, against a real KDC."""

import asyncio
import base64
import shutil
import subprocess
import sys
from dataclasses import replace

import pytest

from protocol.credentials import Credentials
from protocol.errors import Denied
from protocol.messages.link import Hello, LinkRole, Proof
from protocol.security import kerberos
from protocol.security.handshake import ClientHandshake, ServerHandshake
from protocol.security.kerberos import KerberosError, NegotiateAcceptor, negotiate_header
from protocol.security.tls_settings import TlsSettings
from tests.support.kerberos import running_realm
from tests.unit.protocol.security.test_directory import Accounts, account, terms
from tests.unit.protocol.transport.loopback import (
    HOST,
    RawLink,
    connecting,
    listen,
    make_identity,
    run_uvloop,
)

KERBEROS = TlsSettings(kerberos=True)
WEB_TEAM = account("web-team", roles=[LinkRole.OPERATOR, LinkRole.AGENT])


@pytest.fixture(scope="module")
def realm(tmp_path_factory):
    with running_realm(tmp_path_factory.mktemp("realm")) as running:
        yield running


@pytest.fixture
def log_in(realm, monkeypatch):
    return lambda name: monkeypatch.setenv("KRB5CCNAME", realm.log_in(name))


def connect(keytab, role=LinkRole.OPERATOR):
    sides = (TlsSettings(kerberos_keytab=keytab), KERBEROS, Accounts({"web-team": WEB_TEAM}))
    return connecting(*sides, role=role, principal="", credentials=Credentials({}))


def refusal(keytab, role=LinkRole.OPERATOR):
    async def scene():
        async with connect(keytab, role) as (_, calling):
            return await calling.refusal()

    return run_uvloop(scene())


def handshakes(realm, client_binding=b"certificate"):
    """Return both sides of a handshake and the client's proof."""
    identity = make_identity(LinkRole.OPERATOR, credentials=Credentials({}, tls=KERBEROS))
    client = ClientHandshake(identity, supports_tls=True, initiator=kerberos.Initiator(HOST))
    server = ServerHandshake(replace(terms(WEB_TEAM), acceptor=kerberos.Acceptor(realm.keytab)))
    client.bind(client_binding)
    server.bind(b"certificate")
    return client, server, client.receive(server.receive(client.first()))


def test_ticket_authenticates_a_principal_without_a_secret(realm, log_in):
    log_in("web-team")

    async def scene():
        async with connect(realm.keytab) as (listening, calling):
            await calling.received.peer()
            assert (await listening.received.peer()).principal == "web-team"

    run_uvloop(scene())


@pytest.mark.parametrize(
    ("name", "role", "code"),
    [
        ("data-team", LinkRole.OPERATOR, "UNKNOWN_PRINCIPAL"),
        ("web-team", LinkRole.AGENT, "WRONG_ROLE"),
        ("root", LinkRole.OPERATOR, "WRONG_ROLE"),  # It has every role, including replica.
        ("agent:a1", LinkRole.OPERATOR, "WRONG_TICKET"),
    ],
)
def test_ticket_gives_only_the_identity_of_an_existing_user(realm, log_in, name, role, code):
    log_in(name)
    assert refusal(realm.keytab, role)[0] == code


def test_user_without_a_ticket_is_told_to_run_kinit(realm):
    code, text = refusal(realm.keytab)
    assert code == "NO_TICKET"
    assert "kinit" in text


def test_server_without_a_keytab_names_the_setting(log_in):
    log_in("web-team")
    assert "kerberos_keytab" in refusal("")[1]


def test_server_with_an_unusable_keytab_does_not_start(realm):
    with pytest.raises(OSError, match=r"kerberos_keytab: /missing\.keytab has no usable key"):
        refusal("/missing.keytab")


def test_proof_is_bound_to_the_tls_connection_and_cannot_be_replayed(realm, log_in):
    log_in("web-team")
    _, server, relayed = handshakes(realm, b"the certificate of a relay")
    assert server.receive(relayed).code == "WRONG_TICKET"
    _, _, recorded = handshakes(realm)
    assert handshakes(realm)[1].receive(recorded).code == "WRONG_TICKET"
    assert handshakes(realm)[1].receive(Proof(b"x", b"not a token")).code == "WRONG_TICKET"


def test_token_may_exceed_the_usual_limit_of_the_handshake(realm):
    hello = Hello(1, 2, LinkRole.OPERATOR, "client", "", kerberos.MECHANISM, bytes(24))

    async def scene():
        settings = TlsSettings(kerberos_keytab=realm.keytab)
        listening = await listen(credentials=Credentials({}, tls=settings))
        raw = await RawLink.open(listening.port)
        await raw.start_tls()
        raw.say(hello)
        await raw.hear()
        raw.say(Proof(b"proof", bytes(48_000)))
        assert (await raw.hear()).body.code == "WRONG_TICKET"
        await raw.close()
        await listening.server.stop()

    run_uvloop(scene())


def test_client_verifies_the_server(realm, log_in):
    log_in("web-team")
    client, server, proof = handshakes(realm)
    welcome = server.receive(proof)
    for forged in (replace(welcome, name="other"), replace(welcome, signature=proof.proof)):
        with pytest.raises(Denied, match="WRONG_SERVER"):
            client.receive(forged)


def test_negotiate_header_works_once_and_only_for_http(realm, log_in):
    log_in("web-team")
    acceptor, header = NegotiateAcceptor(realm.keytab), negotiate_header("localhost")
    assert kerberos.is_negotiate(header)
    assert acceptor.authenticate(header)[0] == "web-team"
    native = base64.b64encode(kerberos.Initiator("localhost").token).decode()
    for wrong in (header, f"Negotiate {native}", "Negotiate", "Negotiate ü", "Negotiate AAAA"):
        with pytest.raises(KerberosError):
            acceptor.authenticate(wrong)


def test_curl_authenticates_with_negotiate(realm, log_in):
    if not shutil.which("curl") or b"SPNEGO" not in subprocess.check_output(["curl", "-V"]):
        pytest.skip("curl with SPNEGO is not installed")
    log_in("web-team")

    async def answer(reader, writer):
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        status, principal, reply = 401, "", "Negotiate"
        if header := head.partition("Authorization: ")[2].partition("\r")[0]:
            status, (principal, reply) = 200, NegotiateAcceptor(realm.keytab).authenticate(header)
        lines = f"HTTP/1.1 {status} -\r\nWWW-Authenticate: {reply}\r\nConnection: close\r\n\r\n"
        writer.write((lines + principal).encode())
        writer.close()

    async def scene():
        async with await asyncio.start_server(answer, HOST, 0) as server:
            url = f"http://{HOST}:{server.sockets[0].getsockname()[1]}/"
            command = ["curl", "-q", "-sS", "--noproxy", "*", "--negotiate", "-u", ":", url]
            return await asyncio.to_thread(subprocess.check_output, command)

    assert run_uvloop(scene()) == b"web-team"


def test_only_the_own_realm_is_removed_from_a_name():
    assert kerberos.to_principal("admin@HERE", "HERE") == "admin"
    assert kerberos.to_principal("admin/batch@HERE", "HERE") == "admin/batch"
    assert kerberos.to_principal("admin@NOT.HERE", "HERE") == "admin@NOT.HERE"
    with pytest.raises(KerberosError):
        kerberos.to_principal("admin\\@NOT.HERE@HERE", "HERE")


def test_missing_package_names_its_installation(monkeypatch):
    monkeypatch.setitem(sys.modules, "gssapi", None)
    with pytest.raises(KerberosError, match="pip install gssapi"):
        kerberos.Initiator(HOST)
