"""The client side of the connection handshake, without I/O."""

import hmac
from dataclasses import replace

from protocol.errors import BadFrame, Denied, UnknownMessage
from protocol.messages.link import Challenge, Hello, Proof, Welcome
from protocol.security import kerberos, scram
from protocol.security.handshake_types import (
    HEARTBEAT_S_MAX,
    HEARTBEAT_S_MIN,
    NAME_CHARS_MAX,
    NO_MECHANISM,
    PROTOCOL_MAX,
    PROTOCOL_MIN,
    PROTOCOL_TLS,
    Agreement,
    LinkIdentity,
    check_nonce,
    check_text,
)
from protocol.transport.framing import FRAME_BYTES_HARD_MAX, HANDSHAKE_BYTES_MAX


class ClientHandshake:
    """The client side: sends Hello and Proof, and receives Challenge and Welcome."""

    __slots__ = (
        "_binding",
        "_hello",
        "_identity",
        "_initiator",
        "_keys",
        "_secret",
        "_transcript",
        "agreement",
    )

    def __init__(
        self,
        identity: LinkIdentity,
        *,
        supports_tls: bool = False,
        initiator: kerberos.Initiator | None = None,
        secret: str | None = None,
    ) -> None:
        """With `supports_tls`, a server that also supports TLS refuses an unencrypted Hello.

        `secret` replaces the current secret of the identity's principal.
        """
        self._secret = secret or identity.credentials.secret_of(identity.principal)
        self.agreement: Agreement | None = None  # Set when the Welcome is accepted.
        self._identity = identity
        is_insecure = identity.credentials.is_insecure
        self._hello = Hello(
            protocol_min=PROTOCOL_MIN,
            protocol_max=PROTOCOL_TLS if supports_tls else PROTOCOL_MAX,
            role=identity.role,
            name=identity.name,
            principal="" if is_insecure else identity.principal,
            mechanism=NO_MECHANISM if is_insecure else scram.MECHANISM,
            nonce=identity.token_bytes(scram.NONCE_BYTES),
            cluster=identity.cluster,
            cluster_id=identity.cluster_id(),
            log_version=identity.log_version,
            ticket=identity.ticket,
            act_as=identity.act_as,
        )
        if initiator is not None:
            self._hello = replace(self._hello, principal="", mechanism=kerberos.MECHANISM)
        self._initiator = initiator
        self._binding = b""
        self._keys: scram.Keys | None = None
        self._transcript = b""

    def bind(self, binding: bytes) -> None:
        """Tie the handshake to the TLS connection that carries it."""
        self._binding = binding

    def first(self) -> Hello:
        """Return the Hello that starts the handshake."""
        return self._hello

    def receive(self, body: object) -> Proof | None:
        """Return the response to a handshake message, or None after the Welcome.

        Raises: Denied if the server fails authentication or is not the expected one; Malformed if
        the message is out of order or exceeds a limit.
        """
        assert self.agreement is None
        if isinstance(body, Challenge) and not self._transcript:
            return self._receive_challenge(body)
        if isinstance(body, Welcome):
            self._receive_welcome(body)
            return None
        raise UnknownMessage(f"unexpected {type(body).__name__} during the handshake")

    def _receive_challenge(self, challenge: Challenge) -> Proof:
        if self._initiator is not None:
            return self._prove_ticket(self._initiator, challenge)
        secret = self._secret
        if secret is None:
            raise UnknownMessage("received a challenge, but the client has no secret")
        check_nonce(challenge.nonce)
        if not scram.ITERATIONS_MIN <= challenge.iterations <= scram.ITERATIONS_MAX:
            raise BadFrame(f"invalid iteration count in challenge: {challenge.iterations}")
        if not 8 <= len(challenge.salt) <= scram.NONCE_BYTES_MAX:
            raise BadFrame(f"invalid salt length: {len(challenge.salt)} bytes")
        self._keys = scram.derive_keys(secret, challenge.salt, challenge.iterations)
        self._transcript = scram.handshake_transcript(self._hello, challenge, self._binding)
        return Proof(scram.prove(self._keys, self._transcript))

    def _prove_ticket(self, initiator: kerberos.Initiator, challenge: Challenge) -> Proof:
        check_nonce(challenge.nonce)
        self._transcript = scram.handshake_transcript(self._hello, challenge, self._binding)
        try:
            return Proof(initiator.sign(self._transcript), initiator.token)
        except kerberos.KerberosError as error:
            raise Denied("NO_TICKET", str(error)) from None

    def _receive_welcome(self, welcome: Welcome) -> None:
        _check_welcome(welcome, PROTOCOL_TLS if self._binding else PROTOCOL_MAX)
        if not self._identity.credentials.is_insecure:
            self._verify_server(welcome)
        if self._identity.cluster and welcome.cluster != self._identity.cluster:
            raise Denied(
                "WRONG_CLUSTER",
                f"{welcome.name} belongs to cluster {welcome.cluster!r}, "
                f"not {self._identity.cluster!r}",
            )
        if self._identity.expects not in ("", welcome.name):
            raise Denied(
                "WRONG_NAME",
                f"{self._identity.expects} advertises itself as {welcome.name}; use that address",
            )
        self.agreement = Agreement(
            role=self._identity.role,
            name=welcome.name,
            principal="",
            cluster=welcome.cluster,
            protocol=welcome.protocol,
            heartbeat_s=min(max(welcome.heartbeat_ns / 1e9, HEARTBEAT_S_MIN), HEARTBEAT_S_MAX),
            frame_bytes_max=min(welcome.frame_bytes_max, FRAME_BYTES_HARD_MAX),
        )

    def _verify_server(self, welcome: Welcome) -> None:
        if not self._transcript:
            raise Denied("WRONG_SERVER", "the server skipped authentication; it may be an impostor")
        if self._initiator is not None:
            terms = scram.welcome_terms(self._transcript, welcome)
            is_genuine = self._initiator.verify(terms, welcome.signature)
        else:
            assert self._keys is not None
            expected = scram.sign(self._keys.server, self._transcript, welcome)
            is_genuine = hmac.compare_digest(expected, welcome.signature)
        if not is_genuine:
            raise Denied(
                "WRONG_SERVER", "the server does not know the secret; it may be an impostor"
            )


def _check_welcome(welcome: Welcome, protocol_max: int) -> None:
    if not PROTOCOL_MIN <= welcome.protocol <= protocol_max:
        raise BadFrame(f"the server chose unsupported protocol {welcome.protocol}")
    if welcome.frame_bytes_max < HANDSHAKE_BYTES_MAX:
        raise BadFrame(f"the server's frame limit is too low: {welcome.frame_bytes_max} bytes")
    check_text(welcome.name, NAME_CHARS_MAX)
    check_text(welcome.cluster, NAME_CHARS_MAX)
