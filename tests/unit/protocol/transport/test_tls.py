"""TLS on the native protocol: encryption, the fallback for old peers, and certificates."""

import asyncio
import contextlib
import math
import random
import ssl
from dataclasses import replace
from unittest import mock

import pytest
from structlog.testing import capture_logs

from protocol.messages.link import LinkRefused
from protocol.security.tls import ServerTls, native_client_context
from protocol.security.tls_settings import TlsSettings
from protocol.support.reloading import reload_all
from protocol.transport import handshake_queue
from protocol.transport.frames import Frame, decode_frame, encode_frame
from tests.support.certificates import Authority
from tests.unit.protocol.transport.loopback import (
    CREDENTIALS,
    HOST,
    RawLink,
    Recorder,
    call,
    connecting,
    listen,
    make_identity,
    on_both_loops,
    run_uvloop,
)

REQUIRED, DISABLED = TlsSettings(require_tls=True), TlsSettings(disable_tls=True)


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path)


def refusal_between(server_tls, client_tls):
    async def scene():
        async with connecting(server_tls, client_tls) as (listening, calling):
            refusal = await calling.refusal()
            assert not listening.received.peers
            return refusal

    return run_uvloop(scene())


@on_both_loops
def test_payloads_of_every_size_arrive_intact_over_tls(run):
    sizes = (0, 1, 16_000, 16_384, 16_385, 40_000, 1_000_000, 7)
    payloads = [random.Random(size).randbytes(size) for size in sizes]

    async def scene():
        async with connecting(REQUIRED) as (listening, calling):
            listening.received.answer = lambda peer, payload: peer.send(payload)
            peer, received = await calling.received.peer(), calling.received
            for payload in payloads:
                peer.send(payload)
            await received.changes.until(lambda: len(received.payloads) == len(payloads))
            assert [payload for payload, _ in received.payloads] == payloads
            assert peer.is_encrypted
            assert listening.received.peers[0].is_encrypted
            assert peer.certificate == listening.server.tls.current.der

    run(scene())


def test_tls_1_2_is_refused():
    async def scene():
        listening = await listen()
        context = ssl.create_default_context()
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        with pytest.raises(ssl.SSLError, match="PROTOCOL_VERSION"):
            await asyncio.open_connection(HOST, listening.port, ssl=context)
        await listening.server.stop()

    run_uvloop(scene())


@pytest.mark.parametrize("sides", [(DISABLED, None), (None, DISABLED)], ids=["server", "client"])
def test_peer_without_tls_connects_with_one_warning_that_names_the_remedy(sides):
    async def scene():
        async with connecting(*sides) as (_, calling):
            peer = await calling.received.peer()
            assert not peer.is_encrypted
            peer.close()
            await calling.ended.until(lambda: calling.link.peer is None)
            await calling.received.peer()

    with capture_logs() as lines:
        run_uvloop(scene())
    (warning,) = (line for line in lines if "the connection is not encrypted" in line["event"])
    assert warning["log_level"] == "warning"
    assert "require_tls" in warning["event"]


def test_server_that_requires_tls_refuses_a_plain_client():
    assert refusal_between(REQUIRED, DISABLED)[0] == "TLS_REQUIRED"


@pytest.mark.parametrize("has_ca", [False, True])
def test_client_that_requires_tls_never_falls_back(has_ca, authority):
    settings = TlsSettings(tls_ca=authority.path) if has_ca else REQUIRED

    async def scene():
        async with connecting(DISABLED, settings) as (listening, calling):
            await calling.ended.until(lambda: calling.link.failures >= 2)
            assert "may be a release without TLS" in calling.link.failure
            assert not listening.received.peers + listening.received.lost

    run_uvloop(scene())


@contextlib.asynccontextmanager
async def relay(port, *, listens_tls=False, connects_tls=False, change=lambda first: first):
    """Yield the address of a relay that passes each connection's first bytes through `change`."""
    tasks = []

    async def copy(reader, writer):
        with contextlib.suppress(OSError, RuntimeError):
            while data := await reader.read(1 << 16):
                writer.write(data)
        writer.close()

    async def serve(reader, writer):
        tasks.append(asyncio.current_task())
        first = await reader.read(1 << 16)
        if not (first := first and change(first)):
            writer.close()
            return
        context = native_client_context(TlsSettings(), "quorate") if connects_tls else None
        far_reader, far_writer = await asyncio.open_connection(HOST, port, ssl=context)
        far_writer.write(first)
        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))

    context = ServerTls(TlsSettings()).listener_context() if listens_tls else None
    async with await asyncio.start_server(serve, HOST, 0, ssl=context) as server:
        yield f"{HOST}:{server.sockets[0].getsockname()[1]}"
        server.close()
        await asyncio.gather(*tasks, return_exceptions=True)


def block_tls(first):
    return b"" if first[0] == 0x16 else first


def hide_tls_support(first):
    if first[0] == 0x16:
        return b""
    hello = decode_frame([first[8:]]).body
    return encode_frame(Frame(0, replace(hello, protocol_max=1)))


@pytest.mark.parametrize(
    ("options", "failure"),
    [
        ({"listens_tls": True, "connects_tls": True}, "secret is wrong"),
        ({"listens_tls": True}, "TLS connection was cut off"),
        ({"listens_tls": True, "change": hide_tls_support}, "secret is wrong"),
        ({"change": block_tls}, "TLS connection was cut off"),
        ({"change": hide_tls_support}, "secret is wrong"),
        ({"connects_tls": True, "change": block_tls}, "secret is wrong"),
    ],
)
def test_relay_can_neither_decrypt_nor_downgrade_a_connection(options, failure):
    async def scene():
        listening = await listen()
        async with relay(listening.port, **options) as address:
            calling = call(address)
            await calling.ended.until(lambda: calling.link.failures or calling.received.peers)
            assert failure in calling.link.failure
            await calling.link.stop()
        await listening.server.stop()
        assert not listening.received.lost
        assert not calling.received.lost

    run_uvloop(scene())


def test_relay_that_only_forwards_bytes_works():
    async def scene():
        listening = await listen()
        async with relay(listening.port) as address:
            calling = call(address)
            assert (await calling.received.peer()).is_encrypted
            await calling.link.stop()
        await listening.server.stop()

    run_uvloop(scene())


def test_changed_record_closes_the_connection_and_is_not_delivered():
    async def scene():
        async with connecting() as (listening, calling):
            peer = await calling.received.peer()
            (record,) = peer._stream.encrypt([b"x" * 64])
            peer._transport.write(record[:-1] + bytes([record[-1] ^ 1]))
            await listening.received.changes.until(lambda: listening.received.lost)
            assert "bad record mac" in listening.received.lost[0]
            assert not listening.received.payloads

    run_uvloop(scene())


def test_mutual_tls_accepts_certificates_of_the_ca(authority):
    server = replace(authority.issue("server"), tls_client_auth=True)

    async def scene():
        async with connecting(server, authority.issue("client", hosts=())) as (listening, _):
            peer = await listening.received.peer()
            assert (peer.principal, bool(peer.certificate)) == ("agents", True)

    run_uvloop(scene())


def test_mutual_tls_refuses_other_clients(authority, tmp_path):
    server = replace(authority.issue("server"), tls_client_auth=True)
    foreign = replace(Authority(tmp_path, "other").issue("foreign"), tls_ca="")
    for client in (TlsSettings(), foreign, authority.issue("expired", days=-1)):
        code, text = refusal_between(server, client)
        assert code == "BAD_CLIENT_CERTIFICATE"
        assert "set tls_cert" in text
    assert refusal_between(server, DISABLED)[0] == "TLS_REQUIRED"


def test_client_with_a_ca_verifies_the_server(authority):
    for server, reason in (
        (TlsSettings(), "self-signed"),
        (authority.issue("elsewhere", hosts=["192.0.2.1"]), "mismatch"),
        (authority.issue("expired", days=-1), "expired"),
    ):
        code, text = refusal_between(server, TlsSettings(tls_ca=authority.path))
        assert code == "BAD_SERVER_CERTIFICATE"
        assert reason in text


def test_client_reports_an_unreadable_ca_file(tmp_path):
    code, text = refusal_between(None, TlsSettings(tls_ca=str(tmp_path / "none.pem")))
    assert code == "BAD_TLS_SETTINGS"
    assert "none.pem cannot be read" in text


def test_reload_changes_the_certificate_and_keeps_open_connections(authority):
    async def scene():
        async with connecting(authority.issue("server")) as (listening, calling):
            before = await calling.received.peer()
            authority.issue("server")
            assert reload_all()
            second = call(listening.address)
            assert (await second.received.peer()).certificate != before.certificate
            before.send(b"still open")
            await listening.received.changes.until(lambda: listening.received.payloads)
            await second.link.stop()

    run_uvloop(scene())


def test_shed_handshake_is_retried_with_tls(monkeypatch):
    async def scene():
        monkeypatch.setattr(handshake_queue, "WAIT_S_MAX", -1.0)
        async with connecting() as (_, calling):
            await calling.ended.until(lambda: calling.link.failures)
            assert "too busy" in calling.link.failure
            monkeypatch.undo()
            assert (await calling.received.peer()).is_encrypted

    run_uvloop(scene())


def test_handshake_queue_yields_to_the_loop_and_serves_agents_last(monkeypatch):
    monkeypatch.setattr(handshake_queue, "TURN_S", 0.0)
    monkeypatch.setattr(handshake_queue, "WAIT_S_MAX", math.inf)
    started = []

    class Handshake(str):
        def advance_tls(self):
            started.append(self)

    async def scene():
        queue = handshake_queue.HandshakeQueue()
        for name in ("agent 1", "agent 2", "replica"):
            queue.add(Handshake(name), is_agent="agent" in name)
        for count in range(1, 4):
            await asyncio.sleep(0)
            assert len(started) == count

    run_uvloop(scene())
    assert started == ["replica", "agent 1", "agent 2"]


def test_agents_wait_while_the_server_accepts_connections(monkeypatch):
    monkeypatch.setattr(handshake_queue, "DEFER_S_MAX", math.inf)
    monkeypatch.setattr(handshake_queue, "WAIT_S_MAX", math.inf)
    agent, replica = mock.Mock(), mock.Mock()

    async def scene():
        queue = handshake_queue.HandshakeQueue()
        queue.add(agent, is_agent=True)
        queue.add(replica, is_agent=False)
        for _ in range(3):
            queue.note_accept()
            await asyncio.sleep(0)
        assert (replica.advance_tls.call_count, agent.advance_tls.call_count) == (1, 0)
        await asyncio.sleep(0)
        assert agent.advance_tls.call_count == 1

    run_uvloop(scene())


def test_plain_answer_to_a_client_hello_never_opens_or_stops_the_client():
    async def scene():
        async def answer(_, writer):
            writer.write(encode_frame(Frame(0, LinkRefused("WRONG_SECRET", "forged"))))
            writer.close()

        async with await asyncio.start_server(answer, HOST, 0) as server:
            identity = make_identity(credentials=CREDENTIALS.with_tls(REQUIRED))
            calling = call(f"{HOST}:{server.sockets[0].getsockname()[1]}", identity)
            await calling.ended.until(lambda: "forged" in calling.link.failure)
            assert calling.link.refusal is None
            await calling.link.stop()

    run_uvloop(scene())


def test_client_with_the_tls_transport_of_asyncio_connects():
    async def scene():
        listening = await listen(Recorder(), credentials=CREDENTIALS.with_tls(REQUIRED))
        raw = await RawLink.open(listening.port)
        await raw.start_tls()
        await raw.greet(make_identity())
        assert (await listening.received.peer()).is_encrypted
        await raw.close()
        await listening.server.stop()

    run_uvloop(scene())
