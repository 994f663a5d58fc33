"""The ASGI application of a replica: checks each request, then serves or forwards it."""

import asyncio
import inspect
from collections.abc import Coroutine, Sequence
from typing import Any, TypeVar

from starlette import routing
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from protocol.support.library_logging import log
from schedulers.sdk.http.authentication import Authenticator
from schedulers.sdk.http.bodies import json_response, receive_body
from schedulers.sdk.http.cross_site import refuse_cross_site
from schedulers.sdk.http.errors import HttpError, unavailable
from schedulers.sdk.http.forwarding import FORWARDED_HEADER, Forwarder
from schedulers.sdk.http.routes import LocalRoute, Route, S
from schedulers.sdk.replica import Replica
from schedulers.sdk.scheduler import DeclarativeScheduler
from schedulers.sdk.store import LeadershipLostError

LEADER_WAIT_S = 5.0  # longer than a failover
POLL_S = 0.1

T = TypeVar("T")


def make_app(
    replica: Replica[S],
    routes: Sequence[Route[S] | LocalRoute[S]],
    *,
    authenticates: bool = True,
) -> ASGIApp:
    """Return the application that `serve_replica` serves. Tests can call it without a socket."""
    return _App(replica, routes, authenticates)


class _Reply:
    """An ASGI `send` that remembers how much of the response has been sent."""

    def __init__(self, send: Send) -> None:
        self._send = send
        self._is_started = self._is_open_stream = False

    async def __call__(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = [each for each in message["headers"] if each[0] != b"x-content-type-options"]
            message["headers"] = [*headers, (b"x-content-type-options", b"nosniff")]
            self._is_started = True
            self._is_open_stream = all(name.lower() != b"content-length" for name, _ in headers)
        elif not message.get("more_body"):
            self._is_open_stream = False
        await self._send(message)

    async def fail(self, error: HttpError, request: Request) -> None:
        """Send the error, or end the stream if the response has begun."""
        if not self._is_started:
            await error.response()(request.scope, request.receive, self)
        elif self._is_open_stream:
            await self({"type": "http.response.body", "body": b""})


class _App:
    def __init__(
        self,
        replica: Replica[Any],
        routes: Sequence[Route[Any] | LocalRoute[Any]],
        authenticates: bool,
    ) -> None:
        self._replica = replica
        self._routes = [
            (routing.Route(each.path, self, methods=[each.method]), each) for each in routes
        ]
        # A cluster without authentication has no principals to check against.
        authenticates &= not replica.framework.credentials.is_insecure
        self._authenticator = Authenticator(replica.framework) if authenticates else None
        self._forwarder = Forwarder(replica)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request, reply = Request(scope, receive), _Reply(send)
        try:
            await self._serve(request, reply)
        except ClientDisconnect:
            pass
        except HttpError as error:
            await reply.fail(error, request)
        except LeadershipLostError as error:
            await reply.fail(unavailable(str(error), may_be_applied=True), request)
        except Exception:
            log.exception("a request failed", method=request.method, path=scope["path"])
            await reply.fail(HttpError(500, "internal error; see the scheduler's log"), request)

    async def _serve(self, request: Request, reply: _Reply) -> None:
        if request.scope["path"] == "/ping":
            await PlainTextResponse("pong")(request.scope, request.receive, reply)
            return
        authenticator = self._authenticator
        refuse_cross_site(request, self._replica.address, is_authenticated=bool(authenticator))
        header = request.headers.get("authorization", "")
        request.state.principal = await authenticator.authenticate(header) if authenticator else ""
        route = self._match(request)
        await receive_body(request)
        if isinstance(route, LocalRoute):
            response = await _call(route, self._replica, request)
            await response(request.scope, request.receive, reply)
        else:
            await self._serve_on_leader(route, request, reply)

    def _match(self, request: Request) -> Route[Any] | LocalRoute[Any]:
        path, allowed = request.scope["path"], set()
        # A trailing slash is ignored, except that `DELETE /jobs/` may lack a name by mistake.
        trimmed = path if request.method == "DELETE" else path.rstrip("/")
        for spelling in dict.fromkeys((path, trimmed)):
            for pattern, route in self._routes:
                match, found = pattern.matches({**request.scope, "path": spelling})
                if match == routing.Match.FULL:
                    request.scope["path_params"] = found["path_params"]
                    return route
                if match == routing.Match.PARTIAL:
                    allowed.add(route.method)
        if allowed:
            listed = ", ".join(sorted(allowed))
            raise HttpError(405, f"{path} accepts only {listed}", headers={"allow": listed})
        raise HttpError(404, f"there is no route {path}")

    async def _serve_on_leader(self, route: Route[Any], request: Request, reply: _Reply) -> None:
        loop, forwarder = asyncio.get_running_loop(), self._forwarder
        deadline = loop.time() + LEADER_WAIT_S
        while (scheduler := self._replica.scheduler) is None:
            if FORWARDED_HEADER in request.headers:
                raise unavailable("this replica is not the leader")
            if address := await forwarder.find_leader():
                forwarding = forwarder.forward(address, request, reply)
                if await _unless_deposed(forwarding, forwarder.wait_until_replaced(address)):
                    return
            if loop.time() > deadline:
                raise unavailable(
                    "the scheduler has no leader; check that a majority of the masters is running"
                )
            await asyncio.sleep(POLL_S)
        await _unless_deposed(
            self._handle(route, scheduler, request, reply), self._wait_for_step_down(scheduler)
        )

    async def _handle(
        self, route: Route[Any], scheduler: DeclarativeScheduler, request: Request, reply: _Reply
    ) -> None:
        response = await _call(route, scheduler, request)
        is_stream = not hasattr(response, "body")

        async def send_when_durable(message: Message) -> None:
            if is_stream or message["type"] == "http.response.start":
                await scheduler.store.flush()
            await reply(message)

        await response(request.scope, request.receive, send_when_durable)

    async def _wait_for_step_down(self, scheduler: DeclarativeScheduler) -> None:
        while self._replica.scheduler is scheduler:  # noqa: ASYNC110 - A replica has no event.
            await asyncio.sleep(POLL_S)


async def _call(route: Route[Any] | LocalRoute[Any], subject: Any, request: Request) -> Response:
    try:
        result = route.handler(subject, request)
        if inspect.isawaitable(result):
            result = await result
    except HttpError as error:
        return error.response()
    if result is None:
        return Response(status_code=204)
    return result if isinstance(result, Response) else json_response(result)


async def _unless_deposed(work: Coroutine[Any, Any, T], deposed: Coroutine[Any, Any, None]) -> T:
    """Return the result of `work`. Raises: LeadershipLostError if `deposed` returns first."""
    working, watching = asyncio.ensure_future(work), asyncio.ensure_future(deposed)
    try:
        done, _ = await asyncio.wait((working, watching), return_when=asyncio.FIRST_COMPLETED)
    finally:
        working.cancel()
        watching.cancel()
        await asyncio.gather(working, watching, return_exceptions=True)
    if working not in done:
        raise LeadershipLostError(
            "the leader changed; the request may or may not have taken effect"
        )
    return working.result()
