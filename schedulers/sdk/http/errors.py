"""Errors that a handler raises, and their JSON responses."""

from collections.abc import Mapping
from typing import Any

import msgspec
from starlette.responses import Response

# A 503 with this header had no effect, so a client may repeat even a request that is not
# idempotent.
NOT_APPLIED_HEADER = "quorate-not-applied"
MESSAGE_CHARACTERS_MAX = 2000  # a message may quote the request


class HttpError(Exception):
    """Ends a request with the body `{"message": ..., "details": [{"path", "errors"}]}`.

    `field` names the part of the request that is at fault, such as `container.volumes[0].mode`.
    It starts the message, and `details` is present only with it. `extra` adds keys to the body.
    """

    def __init__(
        self,
        status: int,
        message: str,
        *,
        field: str = "",
        extra: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        self.status, self.field = status, field[:MESSAGE_CHARACTERS_MAX]
        self.message = message[:MESSAGE_CHARACTERS_MAX]
        self.extra, self.headers = extra or {}, headers or {}
        super().__init__(f"{self.field}: {self.message}" if field else self.message)

    def response(self) -> Response:
        """Return the response that reports this error."""
        body: dict[str, Any] = {"message": str(self)}
        if self.field:
            path = "/" + self.field.replace(".", "/").replace("[", "(").replace("]", ")")
            body["details"] = [{"path": path, "errors": [self.message]}]
        content = msgspec.json.encode(body | dict(self.extra))
        return Response(content, self.status, self.headers, "application/json")


def unavailable(message: str, *, may_be_applied: bool = False) -> HttpError:
    """Return a 503 that tells the client whether the request may have taken effect."""
    headers = {"retry-after": "1"} | ({} if may_be_applied else {NOT_APPLIED_HEADER: "true"})
    return HttpError(503, message, headers=headers)
