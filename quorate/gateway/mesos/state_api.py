"""Serve keys of the masters' log over HTTP, for the JVM driver's `org.apache.mesos.state`.

The parameters are `space`, `key` and, for a write, the `version` that the key must have. Version 0
stands for a key that does not exist. A GET without a key lists the keys, one a line.
"""

from starlette.responses import Response

from quorate.gateway.call import Call
from rlog.client import Refusal, StateClient
from schedulers.sdk.http.errors import HttpError

METHODS = ("GET", "PUT", "DELETE")
VERSION_HEADER = "Quorate-Version"
CONTENT_TYPE = "application/octet-stream"
STATUSES = {
    "CONFLICT": 409,
    "DENIED": 403,
    "OTHER_OWNER": 403,
    "NOT_PERMITTED": 403,
    "OVER_QUOTA": 413,
    "TOO_LARGE": 413,
    "TOO_MANY": 429,
    "COMPACTED": 503,
}


async def handle(call: Call) -> Response:
    space = await call.gateway.state_clients.space(call.principal, call.required("space"))
    try:
        if call.request.method in ("PUT", "DELETE"):
            return await _write(call, space)
        return await _read(call, space)
    except Refusal as refusal:
        raise HttpError(STATUSES.get(refusal.reason, 400), str(refusal)) from None


async def _read(call: Call, space: StateClient) -> Response:
    if "key" not in call.request.query_params:
        return Response("\n".join(await space.names()), media_type="text/plain")
    key = call.required("key")
    item = (await space.fetch(key)).get(key)
    return _respond(item.version, item.value) if item else _respond(0)


async def _write(call: Call, space: StateClient) -> Response:
    key = call.required("key")
    call.required("version")
    if call.request.method == "PUT":
        value = bytes(call.request.state.body)
        return _respond(await space.store(key, value, call.number("version")))
    await space.expunge(key, call.number("version"))
    return _respond(0)


def _respond(version: int, value: bytes = b"") -> Response:
    return Response(value, headers={VERSION_HEADER: str(version)}, media_type=CONTENT_TYPE)
