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
from schedulers.sdk.http.misspellings import suggest_field

BODY_S_MAX = 30.0
DEPTH_MAX = 64  # nested arrays and objects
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
    too_deep = HttpError(400, f"the request body is nested more than {DEPTH_MAX} levels deep")
    try:
        value = msgspec.json.decode(request.state.body.removeprefix(codecs.BOM_UTF8))
    except RecursionError:
        raise too_deep from None
    except (msgspec.DecodeError, UnicodeError) as error:
        raise HttpError(400, f"the request body is not valid JSON: {error}") from None
    level = [value]
    for _ in range(DEPTH_MAX + 1):
        if any(map(_is_out_of_range, level)):
            text = "the number does not fit in 64 bits; pass a smaller one, or quote it as text"
            raise HttpError(400, text, field=_find_out_of_range(value).lstrip("."))
        containers = [each for each in level if isinstance(each, (dict, list))]
        level = [
            child
            for each in containers
            for child in (each.values() if isinstance(each, dict) else each)
        ]
    if containers:
        raise too_deep
    converted: T = convert(value, kind, status=status)
    return converted


def _is_out_of_range(value: object) -> bool:
    return isinstance(value, (int, float)) and not -(2**63) <= value < 2**64


def _find_out_of_range(value: object) -> str:
    """Return the path of one of the least deeply nested numbers that are out of range."""
    level = [("", value)]
    while True:
        children: list[tuple[str, object]] = []
        for path, each in level:
            if _is_out_of_range(each):
                return path
            if isinstance(each, dict):
                children += ((f"{path}.{key[:100]}", child) for key, child in each.items())
            elif isinstance(each, list):
                children += ((f"{path}[{index}]", child) for index, child in enumerate(each))
        level = children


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
