"""Issue and verify the tokens with which users authenticate to a scheduler's HTTP API.

A token replaces the user's secret, which a scheduler must not learn. The scheduler passes it back
in `CheckAccess` and `RecordAudit`, and it is good for nothing else. The key exists only in this
master's memory, so clients request a new token after a leader change.
"""

import hmac
import secrets
from urllib.parse import quote, unquote

TTL_NS = 600 * 10**9


class SchedulerTokens:
    """Signs the user, the scheduler's principal and an expiry time."""

    def __init__(self) -> None:
        self._key = secrets.token_bytes(32)

    def issue(self, user: str, scheduler: str, now_ns: int) -> str:
        """Return a token that only the principal `scheduler` can use."""
        claims = f"{quote(user, safe='')}:{quote(scheduler, safe='')}:{now_ns + TTL_NS}"
        return f"{claims}:{self._sign(claims)}"

    def verify(
        self, token: str, caller: str, now_ns: int, *, may_check: bool = False
    ) -> str | None:
        """Return the token's user, or None if it is forged, expired or for another scheduler.

        A caller with the permission `check` can name any user anyway, so it may use any token.
        """
        claims, _, signature = token.rpartition(":")
        if not token.isascii() or not hmac.compare_digest(signature, self._sign(claims)):
            return None
        user, scheduler, expiry_ns = claims.split(":")
        is_valid = now_ns < int(expiry_ns) and (may_check or unquote(scheduler) == caller)
        return unquote(user) if is_valid else None

    def _sign(self, claims: str) -> str:
        return hmac.new(self._key, claims.encode(), "sha256").hexdigest()
