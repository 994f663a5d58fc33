"""Read request bodies within limits, and build JSON and server-sent event responses."""

import asyncio
import codecs
import re
from collections.abc import AsyncIterable, AsyncIterator, Mapping
from typing import Any, TypeVar

import msgspec
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from schedulers.http_error import BODY_BYTES_MAX, HttpError
from schedulers.sdk.http.misspellings import suggest_field, suggest_values

BODY_S_MAX = 30.0
DEPTH_MAX = 64  # nested arrays and objects
NUMBER_MIN, NUMBER_MAX = -(2**63), 2**64 - 1  # the integers that MessagePack encodes
_NAMED_FIELD = re.compile(r"Object (contains unknown|missing required) field `(.*)`", re.DOTALL)

T = TypeVar("T")


async def receive_body(request: Request) -> None:
    """Store the whole body in `request.state.body`. Raises: HttpError, ClientDisconnect."""
    too_large = HttpError(413, f"the request body exceeds the limit of {BODY_BYTES_MAX} bytes")
    if int(request.headers.get("content-length", 0)) > BODY_BYTES_MAX:
        raise too_large
    body = bytearray()
    try:
        async with asyncio.timeout(BODY_S_MAX):
            async for chunk in request.stream():
                body += chunk
                if len(body) > BODY_BYTES_MAX:
                    raise too_large
    except TimeoutError:
        raise HttpError(408, f"the request body did not arrive in {BODY_S_MAX:g} s") from None
    request.state.body = bytes(body)


def read_json(request: Request, kind: type[T] | Any = Any, *, status: int = 400) -> T:
    """Decode the request's body as a msgspec type.

    Raises: HttpError, with 400 if the body is not JSON or holds a value that cannot be stored, and
    with `status` if it has another type.
    """
    try:
        value = msgspec.json.decode(request.state.body.removeprefix(codecs.BOM_UTF8))
    except RecursionError:
        raise _too_deep() from None
    except (msgspec.DecodeError, UnicodeError) as error:
        raise HttpError(400, f"the request body is not valid JSON: {error}") from None
    if path := _find_large_number([value], 0):
        text = "the number does not fit in 64 bits; pass a smaller one, or quote it as text"
        raise HttpError(400, text, field=path.removeprefix("[0]").lstrip("."))
    converted: T = convert(value, kind, status=status)
    return converted


def _too_deep() -> HttpError:
    return HttpError(400, f"the request body is nested more than {DEPTH_MAX} levels deep")


def _find_large_number(container: list[Any] | dict[str, Any], depth: int) -> str:
    """Return the path of a number that no table can hold, or "". Raises: HttpError if too deep."""
    if depth > DEPTH_MAX:
        raise _too_deep()
    for key, value in container.items() if isinstance(container, dict) else enumerate(container):
        kind, inner = type(value), ""
        if kind is int or kind is float:
            if NUMBER_MIN <= value <= NUMBER_MAX:
                continue
        elif (kind is not dict and kind is not list) or not (
            inner := _find_large_number(value, depth + 1)
        ):
            continue
        return (f".{key}" if isinstance(key, str) else f"[{key}]") + inner
    return ""


def convert(value: Any, kind: type[T] | Any, *, status: int = 400, field: str = "") -> T:
    """Convert decoded JSON to a msgspec type. `field` is the value's own path in the request.

    Raises: HttpError, which names the field.
    """
    try:
        converted: T = msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        message, separator, path = str(error).rpartition(" - at `$")
        message, path = (message, path.removesuffix("`")) if separator else (path, "")
        if named := _NAMED_FIELD.fullmatch(message):
            is_unknown = named[1] == "contains unknown"
            message = "this field is not known" if is_unknown else "this field is required"
            if is_unknown and (similar := suggest_field(kind, path, named[2])):
                message += f"; did you mean {similar}?"
            path += f".{named[2]}"
        elif message.startswith("Invalid enum value"):
            message += suggest_values(kind, path)
        message = message[0].lower() + message[1:]
        raise HttpError(status, message, field=(field + path).lstrip(".")) from None
    return converted


def json_response(
    value: Any, status: int = 200, headers: Mapping[str, str] | None = None
) -> Response:
    """Return a JSON response for any value that msgspec can encode."""
    return Response(msgspec.json.encode(value), status, headers, "application/json")


def event_stream(events: AsyncIterable[tuple[str, Any] | tuple[str, Any, str]]) -> Response:
    """Return a stream of server-sent events from `(type, data)` or `(type, data, id)` tuples.

    The data is encoded as JSON. The stream ends when the replica steps down.
    """

    async def encode() -> AsyncIterator[bytes]:
        async for kind, data, *ids in events:
            head = "".join(f"id: {each}\n" for each in ids) + f"event: {kind}\ndata: "
            yield head.encode() + msgspec.json.encode(data) + b"\n\n"

    headers = {"cache-control": "no-cache"}
    return StreamingResponse(encode(), headers=headers, media_type="text/event-stream")
