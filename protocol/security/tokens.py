"""Join tokens, with which an agent obtains its own principal.

A token's text is `qj1.ID.SECRET`. The id is public, and the masters store only a verifier of the
secret. The holder authenticates as the principal `join:ID`.
"""

import re
import secrets
from collections.abc import Callable
from dataclasses import dataclass, field

from protocol.model.access import JOIN_PREFIX
from protocol.model.identities import TOKEN_ID, TOKEN_ID_BYTES, TTL_NS_MAX, is_token_id

__all__ = ["TTL_NS_MAX", "JoinToken", "TokenError", "is_token_id", "new_token", "parse_token"]

PREFIX = "qj1"
SECRET_BYTES = 24
TEXT_CHARS_MAX = 4096  # Leaves room for white space around a token in a file.

_TOKEN = re.compile(rf"{PREFIX}\.({TOKEN_ID.pattern})\.([0-9a-f]{{{2 * SECRET_BYTES}}})")


class TokenError(ValueError):
    """The text is not a join token. The message never includes the text."""


@dataclass(frozen=True, slots=True)
class JoinToken:
    """A join token's public id and its secret."""

    token_id: str
    secret: str = field(repr=False)

    @property
    def principal(self) -> str:
        """The principal as which the token's holder authenticates."""
        return JOIN_PREFIX + self.token_id

    @property
    def text(self) -> str:
        """The form in which operators store and pass the token."""
        return f"{PREFIX}.{self.token_id}.{self.secret}"


def new_token(token_bytes: Callable[[int], bytes] = secrets.token_bytes) -> JoinToken:
    """Generate a random token."""
    return JoinToken(token_bytes(TOKEN_ID_BYTES).hex(), token_bytes(SECRET_BYTES).hex())


def parse_token(text: str) -> JoinToken:
    """Parse a token, ignoring surrounding white space and a byte order mark. Raises: TokenError."""
    stripped = text.removeprefix("\ufeff").strip() if len(text) <= TEXT_CHARS_MAX else text
    if found := _TOKEN.fullmatch(stripped):
        return JoinToken(found[1], found[2])
    if not stripped:
        problem = "is empty"
    elif stripped.startswith(f"{PREFIX}."):
        problem = "is incomplete or has extra characters"
    else:
        problem = f"does not begin with `{PREFIX}.`"
    raise TokenError(f"the join token {problem}; use the line that `quorate token create` prints")
