"""The limits, inputs and result that both sides of the handshake share."""

import secrets
from collections.abc import Callable
from dataclasses import dataclass, field

from protocol.credentials import Credentials
from protocol.errors import BadFrame
from protocol.messages.link import LinkRole
from protocol.security import scram
from protocol.security.directory import Account

PROTOCOL_MIN = 1
PROTOCOL_MAX = 1  # The newest version for an unencrypted connection.
PROTOCOL_TLS = 2  # Version 1 inside TLS, with channel binding.
TICKET_BYTES_MAX = 2560
NAME_CHARS_MAX = 255
NO_MECHANISM = "NONE"
WRONG_SECRET = "WRONG_SECRET"  # noqa: S105 - the code of a refusal
HEARTBEAT_S_MIN = 0.01
HEARTBEAT_S_MAX = 60.0

TokenBytes = Callable[[int], bytes]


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
    # The remaining fields are set only on the server side.
    account: Account | None = None  # The account of `principal`. None if the server is insecure.
    verifier: scram.Verifier | None = None  # The verifier that the client's secret matched.
    actor: str = ""  # The principal that authenticated, if it acts as `principal`.
    ticket: bytes = field(default=b"", repr=False)


@dataclass(frozen=True, slots=True)
class LinkIdentity:
    """A client's role, name and credentials for the handshake.

    If `cluster` or `expects` is not empty, the server must report that cluster or that name.
    `ticket` is a grant for an agent. With `act_as`, a principal that has the role `replica` gets
    the identity and the rights of another principal.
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
    ticket: bytes = field(default=b"", repr=False)
    act_as: str = ""

    @property
    def uses_kerberos(self) -> bool:
        """Whether the client authenticates with a Kerberos ticket, because it has no secret."""
        credentials = self.credentials
        has_secret = credentials.secret_of(self.principal) is not None
        return credentials.tls.kerberos and not credentials.is_insecure and not has_secret

    def __post_init__(self) -> None:
        has_secret = self.credentials.secret_of(self.principal) is not None
        if self.credentials.is_insecure or has_secret or self.uses_kerberos:
            return
        known = ", ".join(self.credentials.principals) or "none"
        raise ValueError(
            f"no secret for principal {self.principal!r}; the credentials have: {known}"
        )


def check_text(text: str, chars_max: int) -> None:
    """Check a name, which appears in logs and terminals. Raises: BadFrame."""
    if len(text) > chars_max or not text.isprintable():
        raise BadFrame(f"a name is unprintable or longer than {chars_max} characters")


def check_nonce(nonce: bytes) -> None:
    """Check the length of a nonce. Raises: BadFrame."""
    if not scram.NONCE_BYTES_MIN <= len(nonce) <= scram.NONCE_BYTES_MAX:
        raise BadFrame(f"invalid nonce length: {len(nonce)} bytes")
