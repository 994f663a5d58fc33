"""The state records of access control. Their field names are stored in snapshots."""

from dataclasses import dataclass, field

from protocol.messages.values import AccessRule, SecretVerifier


@dataclass(frozen=True, slots=True)
class User:
    """A principal in the log. With an empty verifier it can authenticate only with Kerberos."""

    verifier: SecretVerifier
    created_ns: int
    groups: tuple[str, ...] = ()
    rotated_ns: int = 0
    previous: SecretVerifier | None = None  # The verifier before a rotation with an overlap.
    overlap_until_ns: int = 0  # The wall-clock time until which `previous` is accepted.


@dataclass(frozen=True, slots=True)
class Token:
    """A join token."""

    verifier: SecretVerifier
    by: str
    expires_ns: int  # Wall-clock time.
    uses_max: int = 0  # 0 allows any number of agents.
    uses: int = 0


@dataclass(frozen=True, slots=True)
class AuditRecord:
    """One entry of the audit trail."""

    number: int
    stamp_ns: int
    action: str
    role: str
    text: str


@dataclass(slots=True)
class Access:
    """The durable state of access control. Every field is empty in a log of version 1."""

    is_used: bool = False  # A principal, rule or token has existed, so bootstrapping is over.
    is_enforced: bool = False  # The rules also apply to the principals of the credentials file.
    users: dict[str, User] = field(default_factory=dict)
    agents: dict[str, User] = field(default_factory=dict)  # By principal, oldest first.
    rules: dict[str, dict[str, AccessRule]] = field(default_factory=dict)  # By subject and role.
    tokens: dict[str, Token] = field(default_factory=dict)  # By id.
    revocations: int = 0  # Counts the changes after which connections may have to be closed.
    audit: dict[str, list[AuditRecord]] = field(default_factory=dict)  # By principal, oldest first.
    audit_made: int = 0  # The number of the latest record.
    audit_kept: int = 0


@dataclass(frozen=True, slots=True)
class FilePrincipals:
    """The principals of the deciding master's credentials file. This is not part of the state."""

    names: frozenset[str] = frozenset()
    masters: frozenset[str] = frozenset()  # Those with the role `replica`, which no rule restricts.
