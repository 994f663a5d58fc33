"""Route the requests of Mesos clients, for the gateways of both masters and agents."""

import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

import msgspec
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

from protocol.messages.link import LinkRole
from quorate.gateway.errors import to_http_error
from schedulers.sdk.http.bodies import receive_body
from schedulers.sdk.http.cross_site import refuse_foreign_origin
from schedulers.sdk.http.errors import HttpError
from schedulers.sdk.http.server import keep_connection_open

HEADERS = {
    "cache-control": "no-store",
    "x-content-type-options": "nosniff",
    # JSONP would otherwise let any site read the cluster's state through a user's browser.
    "cross-origin-resource-policy": "same-site",
}
_CALLBACK = re.compile(r"[A-Za-z_$][A-Za-z0-9_$.\[\]]{0,127}")

C = TypeVar("C")


@dataclass(frozen=True, slots=True)
class Route(Generic[C]):
    """A handler, which returns a Response, another ASGI application or a value to send as JSON."""

    handler: Callable[[C], Awaitable[Any]]
    methods: tuple[str, ...] = ("GET",)
    is_public: bool = False  # It needs neither a login nor TLS.
    realm: str = "mesos"  # For the challenge of a 401.
    link_role: LinkRole = LinkRole.OPERATOR  # The role that the principal needs.
    has_subpaths: bool = False  # It also serves every path below its own.
    streams_body: bool = False  # The router leaves the body unread, and sets no `state.body`.


def not_implemented(call: str, reason: str = "") -> HttpError:
    """Return the 501 for a call that Mesos has and Quorate lacks."""
    return HttpError(501, f"{call} is not supported" + (f": {reason}" if reason else ""))


def unsupported(path: str, reason: str) -> Route[Any]:
    """Return a route that answers every request with a 501."""

    async def refuse(_: object) -> None:
        raise not_implemented(path, reason)

    return Route(refuse, ("GET", "POST", "PUT", "DELETE"), has_subpaths=True)


class Router(Generic[C]):
    """Finds a route under every spelling that Mesos accepts, and reports errors as plain text."""

    def __init__(
        self,
        routes: Mapping[str, Route[C]],
        process: str,
        admit: Callable[[Request, Route[C]], Awaitable[C]],
    ) -> None:
        """`process` is the optional first segment of a path: `master` or `slave(1)`.

        `admit` authenticates a request and returns the handler's argument, or raises HttpError.
        """
        self._routes, self._prefix, self._admit = routes, f"/{process}/", admit

    def find(self, path: str) -> Route[C] | None:
        """Return the route with the longest matching path."""
        path = self.canonical(path)
        if path in self._routes:
            return self._routes[path]
        parents = (each for each in self._routes if path.startswith(each + "/"))
        route = self._routes.get(max(parents, key=len, default=""))
        return route if route and route.has_subpaths else None

    def canonical(self, path: str) -> str:
        """Return a path without the process name, empty segments and the suffix `.json`."""
        path = "/" + "/".join(filter(None, path.split("/")))
        if path.startswith(self._prefix):
            path = path[len(self._prefix) - 1 :]
        stem = path.removesuffix(".json")
        return stem if stem in self._routes else path

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        request.state.response_headers = dict(HEADERS)
        request.state.path = self.canonical(scope["path"])
        response: ASGIApp
        try:
            response = await self._respond(request)
        except ClientDisconnect:
            return
        except Exception as error:
            failure = to_http_error(error)
            response = PlainTextResponse(str(failure), failure.status, failure.headers)
        if isinstance(response, Response):
            for name, value in request.state.response_headers.items():
                response.headers.setdefault(name, value)
        await response(scope, receive, send)

    async def _respond(self, request: Request) -> ASGIApp:
        path = request.state.path
        if (route := self.find(path)) is None:
            raise HttpError(404, f"there is no route {path}")
        if ("GET" if request.method == "HEAD" else request.method) not in route.methods:
            allowed = ", ".join(route.methods)
            raise HttpError(405, f"{path} accepts only {allowed}", headers={"allow": allowed})
        refuse_foreign_origin(request, "", is_authenticated=True)
        try:
            call = await self._admit(request, route)
        except HttpError as error:
            if error.status == 401:
                error.headers = {"www-authenticate": f'Basic realm="{route.realm}"'}
            raise
        if not route.is_public:
            keep_connection_open(request)  # Some clients fail if an idle connection is closed.
        if not route.streams_body:
            await receive_body(request)
        result = await route.handler(call)
        response: ASGIApp = result if callable(result) else _encode(request, result)
        return response


def _encode(request: Request, value: Any) -> Response:
    content = msgspec.json.encode(value)
    callback = request.query_params.get("jsonp") if request.method == "GET" else None
    if not callback:
        return Response(content, media_type="application/json")
    if not _CALLBACK.fullmatch(callback):
        raise HttpError(400, "expected the name of a JavaScript function", field="jsonp")
    return Response(b"%b(%b)" % (callback.encode(), content), media_type="text/javascript")
