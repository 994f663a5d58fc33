"""The formats of verifiers, token ids and bootstrap records, for code that must not do I/O."""

import re

import msgspec

from protocol.messages.values import SecretVerifier

# A client refuses a challenge outside these bounds (see `protocol.security.scram`).
SALT_BYTES_MIN, SALT_BYTES_MAX = 8, 64
ITERATIONS_MIN, ITERATIONS_MAX = 4096, 200_000
KEY_BYTES = 32  # The size of a SHA-256 digest.

TOKEN_ID_BYTES = 6
TOKEN_ID = re.compile(f"[0-9a-f]{{{2 * TOKEN_ID_BYTES}}}")
TTL_NS_MAX = 365 * 86_400 * 1_000_000_000  # The longest lifetime of a join token.


class BootstrapToken(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The first join token. Its lifetime begins when the masters apply the file."""

    token_id: str
    verifier: SecretVerifier
    ttl_s: int = 86_400
    uses_max: int = 0  # 0 allows any number of agents.


class BootstrapScheduler(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The principal of the built-in schedulers, which gets `SCHEDULER_ACTIONS` in all roles."""

    name: str
    verifier: SecretVerifier


class Bootstrap(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The first administrator, which gets the set `admin` in the whole cluster."""

    admin: str
    verifier: SecretVerifier
    join_token: BootstrapToken | None = None
    scheduler: BootstrapScheduler | None = None


def validate_verifier(verifier: SecretVerifier) -> str:
    """Return an error message if no client could authenticate with the verifier, otherwise ""."""
    if not SALT_BYTES_MIN <= len(verifier.salt) <= SALT_BYTES_MAX:
        return f"the verifier's salt must have {SALT_BYTES_MIN} to {SALT_BYTES_MAX} bytes"
    if not ITERATIONS_MIN <= verifier.iterations <= ITERATIONS_MAX:
        return f"the verifier must have {ITERATIONS_MIN} to {ITERATIONS_MAX} iterations"
    if len(verifier.stored) != KEY_BYTES or len(verifier.server) != KEY_BYTES:
        return f"the verifier's keys must have {KEY_BYTES} bytes each"
    return ""


def is_token_id(text: str) -> bool:
    """Return whether `text` has the form of a join token's id."""
    return TOKEN_ID.fullmatch(text) is not None
