"""The accounts that a server authenticates clients against."""

import secrets
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from protocol.credentials import Credentials
from protocol.messages.link import Hello, LinkRefused, LinkRole
from protocol.security import scram

if TYPE_CHECKING:
    from protocol.messages.values import SecretVerifier

ALL_ROLES = frozenset(LinkRole) - {LinkRole.UNSET}


@dataclass(frozen=True, slots=True)
class Account:
    """A principal, the verifiers of its secrets and the connection roles that it may use.

    All verifiers have the same salt, and a proof may match any of them. An account without
    verifiers accepts no secret, but Kerberos and `act_as` can still use it.
    """

    principal: str
    verifiers: tuple[scram.Verifier, ...]
    iterations: int
    roles: frozenset[LinkRole]
    is_from_file: bool = False  # True for a principal of the server's credentials file.


class Directory(Protocol):
    """A source of accounts that takes precedence over the server's credentials file."""

    def find(self, hello: Hello) -> Account | LinkRefused | None:
        """Return the account of `hello.principal`, or None to use the credentials file.

        The client is not authenticated yet, so a refusal must not reveal whether a principal
        exists. The server calls this again when the proof arrives, so that a removal is immediate.
        """


def find_file_account(
    credentials: Credentials, verifiers: scram.Verifiers, principal: str
) -> Account | None:
    """Return the account of a principal in a credentials file, or None if it is not listed."""
    if credentials.secret_of(principal) is None:
        return None
    roles = frozenset(role for role in ALL_ROLES if credentials.may(principal, role))
    own = verifiers.all_of(principal)
    return Account(principal, own, verifiers.iterations, roles, is_from_file=True)


def make_secret_verifier(
    secret: str,
    salt: bytes = b"",
    iterations: int = scram.ITERATIONS,
    token_bytes: Callable[[int], bytes] = secrets.token_bytes,
) -> "SecretVerifier":
    """Return the verifier of a secret as a message. The default salt is random."""
    from protocol.messages.values import SecretVerifier  # The log's clients never load this module.

    made = scram.make_verifier(secret, salt or token_bytes(scram.SALT_BYTES), iterations)
    return SecretVerifier(
        salt=made.salt, iterations=iterations, stored=made.stored, server=made.server
    )


def to_verifier(message: "SecretVerifier") -> scram.Verifier:
    """Return a stored verifier in the form that `Account` holds."""
    return scram.Verifier(message.salt, message.stored, message.server)
