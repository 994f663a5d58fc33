"""Serve the HTTP API of a replicated scheduler, with forwarding, authentication and limits."""

from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from schedulers.sdk.http.app import make_app
from schedulers.sdk.http.bodies import convert, event_stream, json_response, read_json
from schedulers.sdk.http.caller import Caller
from schedulers.sdk.http.errors import HttpError
from schedulers.sdk.http.routes import LocalRoute, Route
from schedulers.sdk.http.server import Listener, listen, serve_replica

__all__ = [
    "Caller",
    "HttpError",
    "Listener",
    "LocalRoute",
    "PlainTextResponse",
    "Request",
    "Response",
    "Route",
    "convert",
    "event_stream",
    "json_response",
    "listen",
    "make_app",
    "read_json",
    "serve_replica",
]
