"""Both sides of the connection handshake, without I/O: Hello, Challenge, Proof, Welcome."""

import hmac
import secrets
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from protocol.credentials import PRINCIPAL_CHARS_MAX, Credentials
from protocol.errors import BadFrame, Denied, UnknownMessage
from protocol.messages.link import Challenge, Hello, LinkRefused, LinkRole, Proof, Welcome
from protocol.security import scram
from protocol.transport.framing import FRAME_BYTES_HARD_MAX, FRAME_BYTES_MAX, HANDSHAKE_BYTES_MAX

PROTOCOL_MIN = 1
PROTOCOL_MAX = 1
NAME_CHARS_MAX = 255
NO_MECHANISM = "NONE"
HEARTBEAT_S_MIN = 0.01
HEARTBEAT_S_MAX = 60.0

TokenBytes = Callable[[int], bytes]
Admit = Callable[[Hello], LinkRefused | None]


def admit_all(hello: Hello) -> None:
    """Admit every client that has authenticated for its role."""


def no_id() -> str:
    """Return the empty cluster id, for clients that are not replicas."""
    return ""


@dataclass(frozen=True, slots=True)
class Agreement:
    """The result of a completed handshake. `name` and `principal` are those of the remote side."""

    role: LinkRole
    name: str
    principal: str
    cluster: str
    protocol: int
    heartbeat_s: float
    frame_bytes_max: int


@dataclass(frozen=True, slots=True)
class LinkIdentity:
    """A client's role, name and credentials for the handshake.

    If `cluster` or `expects` is not empty, the server must report that cluster or that name.
    Raises: ValueError if the credentials have no secret for the principal.
    """

    role: LinkRole
    name: str
    principal: str
    credentials: Credentials = field(repr=False)
    cluster: str = ""
    expects: str = ""
    # Called for each connection, because a replica learns its cluster id after it starts.
    cluster_id: Callable[[], str] = no_id
    log_version: int = 0
    token_bytes: TokenBytes = field(default=secrets.token_bytes, repr=False)

    def __post_init__(self) -> None:
        if self.credentials.is_insecure or self.credentials.secret_of(self.principal) is not None:
            return
        known = ", ".join(self.credentials.principals) or "none"
        raise ValueError(
            f"no secret for principal {self.principal!r}; the credentials have: {known}"
        )


@dataclass(frozen=True, slots=True)
class HandshakeConfig:
    """A server's handshake parameters. `roles` are the client roles that it accepts.

    `admit` is the last check and runs only for an authenticated client.
    """

    name: str
    cluster: str
    credentials: Credentials = field(repr=False)
    verifiers: scram.Verifiers = field(repr=False)
    roles: frozenset[LinkRole]
    is_insecure: bool = False
    heartbeat_s: float = 2.0
    frame_bytes_max: int = FRAME_BYTES_MAX
    admit: Admit = admit_all
    token_bytes: TokenBytes = field(default=secrets.token_bytes, repr=False)


class ServerHandshake:
    """The server side: receives Hello and Proof, and sends Challenge, Welcome or a refusal."""

    __slots__ = ("_challenge", "_config", "_hello", "_verifier", "agreement")

    def __init__(self, config: HandshakeConfig) -> None:
        self.agreement: Agreement | None = None  # Set when the Welcome is sent.
        self._config = config
        self._hello: Hello | None = None
        self._challenge: Challenge | None = None
        self._verifier: scram.Verifier | None = None

    def first(self) -> Hello | None:
        """Return None, because the client sends the first message."""
        return None

    def receive(self, body: object) -> Challenge | Welcome | LinkRefused:
        """Return the response to a handshake message.

        Raises: Malformed if the message is out of order or exceeds a limit.
        """
        assert self.agreement is None
        if isinstance(body, Hello) and self._hello is None:
            return self._receive_hello(body)
        if isinstance(body, Proof) and self._challenge is not None:
            return self._receive_proof(body)
        raise UnknownMessage(f"unexpected {type(body).__name__} during the handshake")

    def _receive_hello(self, hello: Hello) -> Challenge | Welcome | LinkRefused:
        _check_hello(hello)
        refusal = self._refusal_of(hello)
        if refusal is not None:
            return refusal
        self._hello = hello
        if hello.mechanism == NO_MECHANISM:
            return self._config.admit(hello) or self._welcome(hello, principal="")
        verifier = self._config.verifiers.of(hello.principal)
        self._verifier = verifier
        self._challenge = Challenge(
            nonce=self._config.token_bytes(scram.NONCE_BYTES),
            salt=verifier.salt,
            iterations=self._config.verifiers.iterations,
        )
        return self._challenge

    def _receive_proof(self, proof: Proof) -> Welcome | LinkRefused:
        hello, challenge, verifier = self._hello, self._challenge, self._verifier
        assert hello is not None
        assert challenge is not None
        assert verifier is not None
        self._challenge = None  # Each challenge accepts only one proof.
        transcript = scram.handshake_transcript(hello, challenge)
        if not scram.verify_proof(verifier, transcript, proof.proof):
            return LinkRefused("WRONG_SECRET", "the principal or its secret is wrong")
        if not self._config.credentials.may(hello.principal, hello.role):
            return LinkRefused(
                "WRONG_ROLE",
                f"principal {hello.principal} may not act as {hello.role.name.lower()}",
            )
        refusal = self._config.admit(hello)
        if refusal is not None:
            return refusal
        welcome = self._welcome(hello, hello.principal)
        return replace(welcome, signature=scram.sign(verifier.server, transcript, welcome))

    def _refusal_of(self, hello: Hello) -> LinkRefused | None:
        config = self._config
        if hello.protocol_min > PROTOCOL_MAX or hello.protocol_max < PROTOCOL_MIN:
            return LinkRefused(
                "PROTOCOL_VERSION",
                f"{config.name} supports protocol {PROTOCOL_MIN} to {PROTOCOL_MAX}, "
                f"but the client supports {hello.protocol_min} to {hello.protocol_max}",
            )
        if hello.cluster and hello.cluster != config.cluster:
            return LinkRefused(
                "WRONG_CLUSTER",
                f"{config.name} belongs to cluster {config.cluster!r}, not {hello.cluster!r}",
            )
        if hello.role not in config.roles:
            return LinkRefused(
                "ROLE_NOT_SERVED", f"{config.name} accepts no {hello.role.name.lower()} connections"
            )
        if hello.mechanism == NO_MECHANISM and not config.is_insecure:
            return LinkRefused(
                "SECRET_NEEDED", f"{config.name} requires a principal and its secret"
            )
        if hello.mechanism != NO_MECHANISM and config.is_insecure:
            return LinkRefused(
                "SERVER_INSECURE",
                f"{config.name} has authentication disabled; run the client with --insecure too",
            )
        if hello.mechanism not in (NO_MECHANISM, scram.MECHANISM):
            return LinkRefused("WRONG_MECHANISM", f"{config.name} supports only {scram.MECHANISM}")
        return None

    def _welcome(self, hello: Hello, principal: str) -> Welcome:
        config = self._config
        protocol = min(PROTOCOL_MAX, hello.protocol_max)
        self.agreement = Agreement(
            role=hello.role,
            name=hello.name,
            principal=principal,
            cluster=config.cluster,
            protocol=protocol,
            heartbeat_s=config.heartbeat_s,
            frame_bytes_max=config.frame_bytes_max,
        )
        return Welcome(
            protocol=protocol,
            heartbeat_ns=round(config.heartbeat_s * 1e9),
            frame_bytes_max=config.frame_bytes_max,
            name=config.name,
            cluster=config.cluster,
        )


class ClientHandshake:
    """The client side: sends Hello and Proof, and receives Challenge and Welcome."""

    __slots__ = ("_hello", "_identity", "_keys", "_transcript", "agreement")

    def __init__(self, identity: LinkIdentity) -> None:
        self.agreement: Agreement | None = None  # Set when the Welcome is accepted.
        self._identity = identity
        is_insecure = identity.credentials.is_insecure
        self._hello = Hello(
            protocol_min=PROTOCOL_MIN,
            protocol_max=PROTOCOL_MAX,
            role=identity.role,
            name=identity.name,
            principal="" if is_insecure else identity.principal,
            mechanism=NO_MECHANISM if is_insecure else scram.MECHANISM,
            nonce=identity.token_bytes(scram.NONCE_BYTES),
            cluster=identity.cluster,
            cluster_id=identity.cluster_id(),
            log_version=identity.log_version,
        )
        self._keys: scram.Keys | None = None
        self._transcript = b""

    def first(self) -> Hello | None:
        """Return the Hello that starts the handshake."""
        return self._hello

    def receive(self, body: object) -> Proof | None:
        """Return the response to a handshake message, or None after the Welcome.

        Raises: Denied if the server fails authentication or is not the expected one; Malformed if
        the message is out of order or exceeds a limit.
        """
        assert self.agreement is None
        if isinstance(body, Challenge) and self._keys is None:
            return self._receive_challenge(body)
        if isinstance(body, Welcome):
            self._receive_welcome(body)
            return None
        raise UnknownMessage(f"unexpected {type(body).__name__} during the handshake")

    def _receive_challenge(self, challenge: Challenge) -> Proof:
        secret = self._identity.credentials.secret_of(self._identity.principal)
        if secret is None:
            raise UnknownMessage("received a challenge, but the client has no secret")
        _check_nonce(challenge.nonce)
        if not scram.ITERATIONS_MIN <= challenge.iterations <= scram.ITERATIONS_MAX:
            raise BadFrame(f"invalid iteration count in challenge: {challenge.iterations}")
        if not 8 <= len(challenge.salt) <= scram.NONCE_BYTES_MAX:
            raise BadFrame(f"invalid salt length: {len(challenge.salt)} bytes")
        self._keys = scram.derive_keys(secret, challenge.salt, challenge.iterations)
        self._transcript = scram.handshake_transcript(self._hello, challenge)
        return Proof(scram.prove(self._keys, self._transcript))

    def _receive_welcome(self, welcome: Welcome) -> None:
        _check_welcome(welcome)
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
        if self._keys is None:
            raise Denied("WRONG_SERVER", "the server skipped authentication; it may be an impostor")
        expected = scram.sign(self._keys.server, self._transcript, welcome)
        if not hmac.compare_digest(expected, welcome.signature):
            raise Denied(
                "WRONG_SERVER", "the server does not know the secret; it may be an impostor"
            )


def _check_hello(hello: Hello) -> None:
    if hello.role == LinkRole.UNSET or hello.protocol_min > hello.protocol_max:
        raise BadFrame("the hello has no role or an empty protocol range")
    _check_text(hello.name, NAME_CHARS_MAX)
    _check_text(hello.principal, PRINCIPAL_CHARS_MAX)
    _check_text(hello.cluster, NAME_CHARS_MAX)
    _check_text(hello.cluster_id, NAME_CHARS_MAX)
    _check_nonce(hello.nonce)


def _check_welcome(welcome: Welcome) -> None:
    if not PROTOCOL_MIN <= welcome.protocol <= PROTOCOL_MAX:
        raise BadFrame(f"the server chose unsupported protocol {welcome.protocol}")
    if welcome.frame_bytes_max < HANDSHAKE_BYTES_MAX:
        raise BadFrame(f"the server's frame limit is too low: {welcome.frame_bytes_max} bytes")
    _check_text(welcome.name, NAME_CHARS_MAX)
    _check_text(welcome.cluster, NAME_CHARS_MAX)


def _check_text(text: str, chars_max: int) -> None:
    # Names appear in logs and terminals, so they must be printable.
    if len(text) > chars_max or not text.isprintable():
        raise BadFrame(f"a name is unprintable or longer than {chars_max} characters")


def _check_nonce(nonce: bytes) -> None:
    if not scram.NONCE_BYTES_MIN <= len(nonce) <= scram.NONCE_BYTES_MAX:
        raise BadFrame(f"invalid nonce length: {len(nonce)} bytes")
