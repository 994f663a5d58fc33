"""Sign and verify the HTTP requests that a gateway sends to a scheduler on behalf of a user.

The leading scheduler stores a random key in its own space of the masters' log. Only the scheduler
and the masters can read it. A user's secret therefore never reaches a scheduler, and a signature is
useless for any other scheduler or request.
"""

import hashlib
import hmac
from urllib.parse import quote, unquote

SCHEME = "quorate-gateway"  # The scheme of the `Authorization` header.
KEY_NAME = "gateway-key"  # The key in the scheduler's space.
KIND_LABEL = "quorate.api"  # The framework label that names a scheduler's kind, such as cron.
SKEW_S_MAX = 300  # The clock difference that Kerberos tolerates too.


def sign_request(key: bytes, principal: str, method: str, target: bytes, now_s: float) -> str:
    """Return the `Authorization` header. `target` is the raw path with its query."""
    claims = f"{quote(principal, safe='')}:{int(now_s)}"
    return f"{SCHEME} {claims}:{_signature(key, claims, method, target)}"


def verify_request(key: bytes, header: str, method: str, target: bytes, now_s: float) -> str | None:
    """Return the principal that the header names, or None if it is invalid or has expired."""
    scheme, _, token = header.partition(" ")
    claims, _, signature = token.rpartition(":")
    principal, _, signed_s = claims.partition(":")
    if not key or scheme.lower() != SCHEME or not token.isascii():
        return None
    if not hmac.compare_digest(signature, _signature(key, claims, method, target)):
        return None
    return unquote(principal) if abs(now_s - int(signed_s)) <= SKEW_S_MAX else None


def _signature(key: bytes, claims: str, method: str, target: bytes) -> str:
    return hmac.new(key, f"{claims} {method} ".encode() + target, hashlib.sha256).hexdigest()
