"""Parse the `Authorization` header of HTTP basic authentication."""

import base64

from protocol.credentials import PRINCIPAL_CHARS_MAX, SECRET_CHARS_MAX


def parse_basic(header: str) -> tuple[str, str] | None:
    """Return the principal and its secret, or None if the header has another form."""
    scheme, _, encoded = header.partition(" ")
    if scheme.lower() != "basic":
        return None
    try:
        principal, _, secret = base64.b64decode(encoded.strip()).decode().partition(":")
    except ValueError:
        return None
    return (principal, secret) if is_valid_login(principal, secret) else None


def is_valid_login(principal: str, secret: str) -> bool:
    """Return whether a handshake can carry the principal and the secret."""
    has_lengths = 0 < len(principal) <= PRINCIPAL_CHARS_MAX and 0 < len(secret) <= SECRET_CHARS_MAX
    return has_lengths and principal.isprintable()
