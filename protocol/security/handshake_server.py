"""The server side of the connection handshake, without I/O."""

import secrets
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from protocol.credentials import PRINCIPAL_CHARS_MAX, Credentials
from protocol.errors import BadFrame, UnknownMessage
from protocol.messages.link import Challenge, Hello, LinkRefused, LinkRole, Proof, Welcome
from protocol.security import kerberos, scram
from protocol.security.directory import Account, Directory, find_file_account
from protocol.security.handshake_types import (
    NAME_CHARS_MAX,
    NO_MECHANISM,
    PROTOCOL_MAX,
    PROTOCOL_MIN,
    PROTOCOL_TLS,
    TICKET_BYTES_MAX,
    WRONG_SECRET,
    Agreement,
    TokenBytes,
    check_nonce,
    check_text,
)
from protocol.transport.framing import FRAME_BYTES_MAX, HANDSHAKE_BYTES_MAX

# The roles of Kerberos users and of `act_as`. Daemons always authenticate with their own secret.
USER_ROLES = frozenset({LinkRole.OPERATOR, LinkRole.FRAMEWORK, LinkRole.KEEPER})

Admit = Callable[[Hello], LinkRefused | None]


def admit_all(hello: Hello) -> None:
    """Admit every client that has authenticated for its role."""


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
    directory: Directory | None = None
    offers_tls: bool = False
    requires_tls: bool = False
    acceptor: kerberos.Acceptor | None = None


class ServerHandshake:
    """The server side: receives Hello and Proof, and sends Challenge, Welcome or a refusal."""

    __slots__ = ("_binding", "_challenge", "_config", "_hello", "agreement", "rejected")

    def __init__(self, config: HandshakeConfig) -> None:
        self.agreement: Agreement | None = None  # Set when the Welcome is sent.
        self.rejected: Hello | None = None  # The Hello of a client whose secret was wrong.
        self._config = config
        self._hello: Hello | None = None
        self._challenge: Challenge | None = None
        self._binding = b""

    @property
    def frame_bytes_max(self) -> int:
        """The size limit of the client's next handshake frame."""
        is_kerberos = self._hello is not None and self._hello.mechanism == kerberos.MECHANISM
        return HANDSHAKE_BYTES_MAX + (kerberos.TOKEN_BYTES_MAX if is_kerberos else 0)

    def bind(self, binding: bytes) -> None:
        """Tie the handshake to the TLS connection that carries it."""
        self._binding = binding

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
        config = self._config
        if hello.mechanism == NO_MECHANISM:
            return config.admit(hello) or self._welcome(hello, None)
        account = None if hello.mechanism == kerberos.MECHANISM else self._find(hello)
        if isinstance(account, LinkRefused):
            return account
        # An unknown principal gets a plausible salt, to prevent user enumeration.
        salt, iterations = config.verifiers.of(hello.principal).salt, config.verifiers.iterations
        if account is not None and account.verifiers:
            salt, iterations = account.verifiers[0].salt, account.iterations
        self._challenge = Challenge(config.token_bytes(scram.NONCE_BYTES), salt, iterations)
        return self._challenge

    def _receive_proof(self, proof: Proof) -> Welcome | LinkRefused:
        hello, challenge = self._hello, self._challenge
        assert hello is not None
        assert challenge is not None
        self._challenge = None  # Each challenge accepts only one proof.
        transcript = scram.handshake_transcript(hello, challenge, self._binding)
        if hello.mechanism == kerberos.MECHANISM:
            return self._verify_ticket(hello, transcript, proof)
        return self._verify_secret(hello, transcript, proof)

    def _verify_secret(
        self, hello: Hello, transcript: bytes, proof: Proof
    ) -> Welcome | LinkRefused:
        account = self._find(hello)  # The account may have changed since the challenge.
        if isinstance(account, LinkRefused):
            return account
        # Checking a verifier for an unknown principal too makes both cases take the same time.
        fake = self._config.verifiers.of(hello.principal)
        verifiers = (account and account.verifiers) or (fake,)
        matching = [each for each in verifiers if scram.verify_proof(each, transcript, proof.proof)]
        if account is None or not account.verifiers or not matching:
            self.rejected = hello
            return LinkRefused(WRONG_SECRET, "the principal or its secret is wrong")
        answer = self._authorize(hello, account, matching[0])
        if isinstance(answer, LinkRefused):
            return answer
        return replace(answer, signature=scram.sign(matching[0].server, transcript, answer))

    def _verify_ticket(
        self, hello: Hello, transcript: bytes, proof: Proof
    ) -> Welcome | LinkRefused:
        assert self._config.acceptor is not None
        try:
            principal, context, _ = self._config.acceptor.accept(proof.token)
        except kerberos.KerberosError as error:
            return LinkRefused("WRONG_TICKET", str(error))
        if not context.verify(transcript, proof.proof):
            return LinkRefused("WRONG_TICKET", "the Kerberos proof belongs to another connection")
        hello = replace(hello, principal=principal)
        account = self._find_user(hello)
        if isinstance(account, LinkRefused):
            return account
        answer = self._authorize(hello, account, None)
        if isinstance(answer, LinkRefused):
            return answer
        return replace(answer, signature=context.sign(scram.welcome_terms(transcript, answer)))

    def _find(self, hello: Hello) -> Account | LinkRefused | None:
        config = self._config
        found = None if config.directory is None else config.directory.find(hello)
        return found or find_file_account(config.credentials, config.verifiers, hello.principal)

    def _find_user(self, hello: Hello) -> Account | LinkRefused:
        """Return the account of a principal that Kerberos has authenticated."""
        account = self._find(hello) or _refuse_unknown(hello.principal)
        if isinstance(account, Account) and LinkRole.REPLICA in account.roles:
            text = f"principal {hello.principal} has the role replica, so it must use its secret"
            return LinkRefused("WRONG_ROLE", text)
        return account

    def _authorize(
        self, hello: Hello, account: Account, verifier: scram.Verifier | None
    ) -> Welcome | LinkRefused:
        """Check that an authenticated account may use the role and the identity in its Hello."""
        actor, roles = "", account.roles
        if hello.act_as:
            if LinkRole.REPLICA not in account.roles:
                text = f"principal {account.principal} needs the role replica to act as another"
                return LinkRefused("WRONG_ROLE", text)
            actor, roles = account.principal, USER_ROLES
            hello = replace(hello, principal=hello.act_as, act_as="")
            if hello.principal != actor:
                found = self._find(hello) or _refuse_unknown(hello.principal)
                if isinstance(found, LinkRefused):
                    return found
                account, roles = found, found.roles & USER_ROLES
        elif hello.mechanism == kerberos.MECHANISM:
            roles &= USER_ROLES
        if hello.role not in roles:
            return LinkRefused(
                "WRONG_ROLE",
                f"principal {hello.principal} may not act as {hello.role.name.lower()}",
            )
        return self._config.admit(hello) or self._welcome(hello, account, verifier, actor)

    @property
    def _protocol_max(self) -> int:
        return PROTOCOL_TLS if self._binding else PROTOCOL_MAX

    def _refusal_of_plain(self, hello: Hello) -> LinkRefused | None:
        config = self._config
        if config.offers_tls and hello.protocol_max >= PROTOCOL_TLS:
            # The proof covers `protocol_max`, so a relay that blocks TLS cannot hide this.
            text = f"{config.name} and the client support TLS, but the TLS connection was cut off"
            return LinkRefused("TLS_EXPECTED", text, is_retryable=True)
        if config.requires_tls:
            text = f"{config.name} requires TLS; upgrade the client to a release that supports it"
            return LinkRefused("TLS_REQUIRED", text)
        return None

    def _refusal_of(self, hello: Hello) -> LinkRefused | None:
        config = self._config
        if not self._binding and (refusal := self._refusal_of_plain(hello)):
            return refusal
        if hello.protocol_min > self._protocol_max or hello.protocol_max < PROTOCOL_MIN:
            return LinkRefused(
                "PROTOCOL_VERSION",
                f"{config.name} supports protocol {PROTOCOL_MIN} to {self._protocol_max}, "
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
        if hello.mechanism == kerberos.MECHANISM:
            if config.acceptor is None or not self._binding:
                text = f"{config.name} accepts Kerberos only over TLS and with kerberos_keytab set"
                return LinkRefused("WRONG_MECHANISM", text)
        elif hello.mechanism not in (NO_MECHANISM, scram.MECHANISM):
            return LinkRefused("WRONG_MECHANISM", f"{config.name} supports only {scram.MECHANISM}")
        return None

    def _welcome(
        self,
        hello: Hello,
        account: Account | None,
        verifier: scram.Verifier | None = None,
        actor: str = "",
    ) -> Welcome:
        config = self._config
        protocol = min(self._protocol_max, hello.protocol_max)
        self.agreement = Agreement(
            role=hello.role,
            name=hello.name,
            principal="" if account is None else account.principal,
            cluster=config.cluster,
            protocol=protocol,
            heartbeat_s=config.heartbeat_s,
            frame_bytes_max=config.frame_bytes_max,
            account=account,
            verifier=verifier,
            actor=actor,
            ticket=hello.ticket,
        )
        return Welcome(
            protocol=protocol,
            heartbeat_ns=round(config.heartbeat_s * 1e9),
            frame_bytes_max=config.frame_bytes_max,
            name=config.name,
            cluster=config.cluster,
        )


def _refuse_unknown(principal: str) -> LinkRefused:
    text = f"principal {principal} does not exist; add it with `quorate user add`"
    return LinkRefused("UNKNOWN_PRINCIPAL", text)


def _check_hello(hello: Hello) -> None:
    if hello.role == LinkRole.UNSET or hello.protocol_min > hello.protocol_max:
        raise BadFrame("the hello has no role or an empty protocol range")
    check_text(hello.name, NAME_CHARS_MAX)
    check_text(hello.principal, PRINCIPAL_CHARS_MAX)
    check_text(hello.cluster, NAME_CHARS_MAX)
    check_text(hello.cluster_id, NAME_CHARS_MAX)
    check_text(hello.act_as, PRINCIPAL_CHARS_MAX)
    check_nonce(hello.nonce)
    if len(hello.ticket) > TICKET_BYTES_MAX:
        raise BadFrame(f"the ticket has {len(hello.ticket)} bytes; the limit is {TICKET_BYTES_MAX}")
