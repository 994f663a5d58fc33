"""The parsers that read unauthenticated input, each with its invariants and valid sample inputs.

A target takes arbitrary bytes. It returns normally unless the product has a defect.
"""

import contextlib
import random
import ssl
from dataclasses import replace
from functools import cache

from protocol.credentials import Credential, Credentials, CredentialsError, parse_credentials
from protocol.errors import Denied, Malformed
from protocol.messages.link import Leader, LinkRefused, LinkRole
from protocol.security import grants, scram, tokens
from protocol.security.handshake import (
    ClientHandshake,
    HandshakeConfig,
    LinkIdentity,
    ServerHandshake,
)
from protocol.security.tls import ServerTls, native_client_context
from protocol.security.tls_settings import TlsSettings
from protocol.transport.frames import (
    Frame,
    Payload,
    Ping,
    decode_frame,
    decode_payload,
    encode_frame,
)
from protocol.transport.framing import FrameSplitter
from protocol.transport.tls_stream import TlsStream

CREDENTIALS = Credentials({"admin": Credential("a secret for tests")}, tls=TlsSettings())
BINDING = b"b" * 32
# Constant nonces let a recorded conversation succeed, so that mutations reach every check.
IDENTITY = LinkIdentity(LinkRole.OPERATOR, "client", "admin", CREDENTIALS, "c", token_bytes=bytes)
CONFIG = HandshakeConfig(
    *("server", "c", CREDENTIALS, scram.Verifiers(CREDENTIALS, bytes, scram.ITERATIONS)),
    roles=frozenset(LinkRole),
    token_bytes=bytes,
    offers_tls=True,
)
CLAIMS = grants.Claims("admin", "a1", "logs", 10**18, "fw-1", "t1", 3, ("web",))


def new_sides():
    client, server = ClientHandshake(IDENTITY, supports_tls=True), ServerHandshake(CONFIG)
    client.bind(BINDING)
    server.bind(BINDING)
    return client, server


@cache
def conversation():
    """Return the Hello, Challenge, Proof and Welcome of a successful handshake."""
    client, server = new_sides()
    challenge = server.receive(client.first())
    proof = client.receive(challenge)
    return client.first(), challenge, proof, server.receive(proof)


def encode(*bodies):
    return b"".join(encode_frame(Frame(0, body)) for body in bodies)


def split(data, piece_bytes):
    """Return the frames before the first error when the data arrives in pieces of this size."""
    splitter, found = FrameSplitter(), []
    with contextlib.suppress(Malformed):
        for start in range(0, len(data), piece_bytes):
            splitter.feed(data[start : start + piece_bytes])
            while (segments := splitter.next_frame()) is not None:
                found.append(decode_frame(segments))
    return found


def bodies(data):
    return [frame.body for frame in split(data, len(data) or 1)]


def frames(data):
    """Frames do not depend on the sizes of reads, and the fast path agrees with the decoder."""
    whole = split(data, len(data) or 1)
    assert split(data, 7) == whole
    for frame in whole:
        assert split(encode_frame(frame), 1 << 20) in ([frame], [])  # It can exceed the limit.
    if whole and (fast := decode_payload(data)) is not None:
        assert whole == [Frame(fast[0], Payload(fast[1]))]


def server_handshake(data):
    """A server admits only the recorded client."""
    server, received = new_sides()[1], bodies(data)
    with contextlib.suppress(Malformed):
        for body in received:
            if isinstance(server.receive(body), LinkRefused) or server.agreement:
                break
    if server.agreement is not None:
        hello, _, proof, _ = conversation()
        assert replace(received[0], log_version=0) == hello  # The proof covers all other fields.
        assert received[1].proof == proof.proof


def client_handshake(data):
    """A client accepts only the recorded server."""
    client, received = new_sides()[0], bodies(data)
    with contextlib.suppress(Malformed, Denied):
        for body in received:
            client.receive(body)
            if client.agreement:
                break
    if client.agreement is not None:
        assert tuple(received[:2]) == conversation()[1::2]


@cache
def server_context():
    return ServerTls(TlsSettings()).current.context


def client_hello():
    stream = TlsStream(native_client_context(TlsSettings(), "quorate"), "localhost")
    stream.shake_hands(b"")
    return stream.take_output()


def tls_records(data):
    """Bytes that were chosen in advance never complete a TLS handshake."""
    stream = TlsStream(server_context())
    with contextlib.suppress(ssl.SSLError):
        stream.shake_hands(data)
    assert not stream.is_established


def join_token(data):
    """An accepted token is exactly its text."""
    text = data.decode(errors="surrogateescape")
    with contextlib.suppress(tokens.TokenError):
        assert tokens.parse_token(text).text == text.removeprefix("\ufeff").strip()


def grant_ticket(data):
    """Accepted claims survive encoding."""
    with contextlib.suppress(Malformed):
        claims = grants.decode_ticket(data)
        assert grants.decode_ticket(grants.encode_ticket(claims)) == claims


def credentials_file(data):
    """An accepted file provides a way to authenticate."""
    with contextlib.suppress(CredentialsError):
        credentials = parse_credentials(data.decode(errors="replace"))
        assert credentials.principals or credentials.tls.kerberos
        assert not credentials.is_insecure


SAMPLES = {
    frames: lambda: [
        encode(Payload(b"content")),
        encode(*conversation(), Ping(1), Leader("m:1", 2, True, "o", ("m:1",)), LinkRefused("A")),
    ],
    server_handshake: lambda: [encode(*conversation()[0::2])],
    client_handshake: lambda: [encode(*conversation()[1::2])],
    tls_records: lambda: [client_hello()],
    join_token: lambda: [tokens.new_token(random.Random(1).randbytes).text.encode()],
    grant_ticket: lambda: [grants.encode_ticket(CLAIMS)],
    credentials_file: lambda: [
        b'admin secret operator, agent # comment\nrequire_tls = true\ntls_ca = "~/ca.pem"\n'
    ],
}
TARGETS = {target.__name__: target for target in SAMPLES}
