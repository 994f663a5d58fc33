"""Grants: short-lived permissions that the leader signs and an agent verifies.

A grant is a ticket, which holds the claims in clear, and a secret, which is the HMAC of the ticket
under a key that only the agent and the leader know. The agent derives the secret from the ticket
that a client presents, so a client that changes a claim no longer knows the secret.
"""

import hmac
from typing import Annotated, Literal, TypeAlias

import msgspec

from protocol.credentials import PRINCIPAL_CHARS_MAX
from protocol.errors import BadFrame, TooLarge
from protocol.model.ids import ID_CHARACTERS_MAX
from protocol.security.handshake_types import TICKET_BYTES_MAX

KEY_BYTES = 32
# A revoked rule stays effective on agents for at most this long. Clients renew their grants.
TTL_NS = 300 * 10**9

Action: TypeAlias = Literal["logs", "exec", "view"]
_Id = Annotated[str, msgspec.Meta(max_length=ID_CHARACTERS_MAX)]
_Number = Annotated[int, msgspec.Meta(ge=0, le=2**63 - 1)]


# An unknown claim may be a restriction, so a ticket that has one is refused.
class Claims(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The permission that a ticket states. `expires_ns` is a reading of the agent's clock.

    A grant covers one launch of one task. A `view` grant without a task instead covers the usage of
    the agent's tasks in the subtrees of `roles`, where "" stands for every role.
    """

    principal: Annotated[str, msgspec.Meta(min_length=1, max_length=PRINCIPAL_CHARS_MAX)]
    agent_id: _Id
    action: Action
    expires_ns: _Number
    framework_id: _Id = ""
    task_id: _Id = ""
    launch: _Number = 0
    roles: tuple[str, ...] = ()

    def covers_role(self, role: str) -> bool:
        """Return whether a role is in one of the granted subtrees."""
        return any(not each or f"{role}/".startswith(f"{each}/") for each in self.roles)


_DECODER = msgspec.json.Decoder(Claims)


def encode_ticket(claims: Claims) -> bytes:
    """Return the ticket for these claims. Raises: TooLarge."""
    ticket = msgspec.json.encode(claims)
    _check_size(ticket)
    return ticket


def decode_ticket(ticket: bytes) -> Claims:
    """Return the claims of a ticket, which are not authenticated yet. Raises: Malformed."""
    _check_size(ticket)
    try:
        return _DECODER.decode(ticket)
    except (msgspec.DecodeError, UnicodeDecodeError):
        raise BadFrame("the grant's ticket is not valid") from None


def derive_secret(key: bytes, ticket: bytes) -> str:
    """Return the secret that proves that the holder of `key` issued the ticket."""
    assert len(key) == KEY_BYTES
    return hmac.digest(key, b"quorate grant" + ticket, "sha256").hex()


def _check_size(ticket: bytes) -> None:
    if len(ticket) > TICKET_BYTES_MAX:
        raise TooLarge(f"a ticket has {len(ticket)} bytes; the limit is {TICKET_BYTES_MAX}")
