"""The ASGI application of a replica: checks each request, then serves or forwards it."""

import asyncio
import contextlib
import inspect
from collections.abc import Coroutine, Iterator, Sequence
from typing import Any, TypeVar

from starlette import routing
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from protocol.errors import Unavailable
from protocol.messages.operator import Permission
from protocol.model.access import ANY_ROLE
from protocol.model.scheduler_labels import ROLE_HEADER, is_loopback
from protocol.security.tls_settings import TlsSettings
from protocol.support.library_logging import log
from schedulers.sdk.http.authentication import Authenticator
from schedulers.sdk.http.bodies import json_response, receive_body
from schedulers.sdk.http.caller import Caller, UnresolvedError
from schedulers.sdk.http.cross_site import SAFE_METHODS, refuse_cross_site
from schedulers.sdk.http.errors import HttpError, unavailable
from schedulers.sdk.http.forwarding import FORWARDED_HEADER, Forwarder
from schedulers.sdk.http.routes import LocalRoute, Route, S
from schedulers.sdk.http.storage import STORAGE_ROUTE
from schedulers.sdk.replica import Replica
from schedulers.sdk.roles import RoleNeededError, RoleRefusedError, logged_in_to
from schedulers.sdk.room import StoreFullError, UnstorableError
from schedulers.sdk.scheduler import DeclarativeScheduler
from schedulers.sdk.store import LeadershipLostError, Store

LEADER_WAIT_S = 5.0  # longer than a failover
POLL_S = 0.1
RECHECK_S = 2.0  # a stream ends this soon after its caller's permissions have changed
USUAL_ACTIONS = (
    "view",
    "run",
    "exec",
    "kill",
    "reserve",
    "volume",
)  # fetched before a handler runs

T = TypeVar("T")


def make_app(
    replica: Replica[S],
    routes: Sequence[Route[S] | LocalRoute[S]],
    *,
    authenticates: bool = True,
) -> ASGIApp:
    """Return the application that `serve_replica` serves. Tests can call it without a socket."""
    return App(replica, routes, authenticates, TlsSettings())


class _Reply:
    """An ASGI `send` that remembers how much of the response has been sent."""

    def __init__(self, send: Send) -> None:
        self.status = 0
        self.headers: dict[str, str] = {}  # They are added to any response.
        self._send = send
        self._is_started = self._is_open_stream = False

    async def __call__(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = [each for each in message["headers"] if each[0] != b"x-content-type-options"]
            headers += [(name.encode(), value.encode()) for name, value in self.headers.items()]
            message["headers"] = [*headers, (b"x-content-type-options", b"nosniff")]
            self._is_started, self.status = True, message["status"]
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


class App:
    """The application. `tls` holds the settings of its listener."""

    def __init__(
        self,
        replica: Replica[Any],
        routes: Sequence[Route[Any] | LocalRoute[Any]],
        authenticates: bool,
        tls: TlsSettings,
    ) -> None:
        self._replica, self._tls = replica, tls
        self._routes = [
            (routing.Route(each.path, self, methods=[each.method]), each)
            for each in (*routes, STORAGE_ROUTE)
        ]
        # A cluster without authentication has no principals to check against.
        authenticates &= not replica.framework.credentials.is_insecure
        self._authenticator = Authenticator(replica, tls.kerberos_keytab) if authenticates else None
        self._forwarder = Forwarder(replica, tls)

    async def aclose(self) -> None:
        """Close the connections to the masters."""
        if self._authenticator is not None:
            await self._authenticator.close()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request, reply = Request(scope, receive), _Reply(send)
        try:
            await self._serve(request, reply)
        except ClientDisconnect:
            pass
        except HttpError as error:
            await reply.fail(error, request)
        except (StoreFullError, UnstorableError) as error:
            await reply.fail(_refusal(error), request)
        except RoleRefusedError as error:
            await reply.fail(HttpError(400, str(error), field="role"), request)
        except LeadershipLostError as error:
            await reply.fail(unavailable(str(error), may_be_applied=True), request)
        except Exception:
            log.exception("a request failed", method=request.method, path=scope["path"])
            await reply.fail(HttpError(500, "internal error; see the scheduler's log"), request)
        if reply.status:
            self._replica.response_counts[reply.status] += 1

    async def _serve(self, request: Request, reply: _Reply) -> None:
        if request.scope["path"] == "/ping":
            await PlainTextResponse("pong")(request.scope, request.receive, reply)
            return
        self._refuse_unencrypted(request)
        authenticator = self._authenticator
        refuse_cross_site(request, self._replica.address, is_authenticated=bool(authenticator))
        caller = (
            await authenticator.authenticate(request, reply.headers) if authenticator else Caller()
        )
        request.state.caller, request.state.principal = caller, caller.principal
        route = self._match(request)
        await receive_body(request)
        if isinstance(route, LocalRoute):
            response = await self._call(route, self._replica, request)
            await caller.record_changes(self._replica.framework.name)
            await response(request.scope, request.receive, reply)
        else:
            await self._serve_on_leader(route, request, reply)

    def _refuse_unencrypted(self, request: Request) -> None:
        if request.scope["scheme"] == "https" or not self._tls.server_needs_tls:
            return
        # A client or a TLS proxy on this machine sends nothing over the network.
        is_local = request.client is not None and is_loopback(request.client.host)
        if self._tls.tls_client_auth or not is_local:
            raise HttpError(
                403, f"this scheduler requires TLS; use https://{self._replica.address}"
            )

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
            if leader := await forwarder.find_leader():
                forwarding = forwarder.forward(leader, request, reply)
                if await _unless_deposed(forwarding, forwarder.wait_until_replaced(leader)):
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
        caller: Caller = request.state.caller
        with logged_in_to(request.headers.get(ROLE_HEADER, "")):
            response = await self._call_in_roles(route, scheduler, request)
        roles = scheduler.term.framework.roles
        is_stream = not hasattr(response, "body")

        async def send_when_durable(message: Message) -> None:
            if is_stream or message["type"] == "http.response.start":
                await scheduler.store.flush()
                # The record is written even if this replica steps down meanwhile.
                await asyncio.shield(caller.record_changes(self._replica.framework.name))
            await reply(message)

        sending = response(request.scope, request.receive, send_when_durable)
        if is_stream:
            await _unless_deposed(sending, _wait_for_new_verdicts(caller, scheduler, roles))
        else:
            await sending

    async def _call_in_roles(
        self, route: Route[Any], scheduler: DeclarativeScheduler, request: Request
    ) -> Response:
        """Call the handler, and take up each role that it needs and the caller may use."""
        caller: Caller = request.state.caller
        while True:
            try:
                return await self._call(route, scheduler, request, scheduler.store)
            except RoleNeededError as needed:
                role = needed.role
            caller.forget_changes()
            await caller.resolve([Permission("run", role)])
            caller.require([Permission("run", role)])
            try:
                await scheduler.term.roles.take_up(role)
            except RoleRefusedError as error:
                raise HttpError(409, str(error)) from None
            except Unavailable as error:
                raise unavailable(str(error)) from None

    async def _call(
        self,
        route: Route[Any] | LocalRoute[Any],
        subject: Any,
        request: Request,
        store: Store | None = None,
    ) -> Response:
        """Call the handler, again and again until it has all the verdicts that it asks for."""
        caller: Caller = request.state.caller
        leader, is_read = self._replica.scheduler, request.method in SAFE_METHODS
        roles = (leader.term if leader else self._replica).framework.roles
        wildcard = (ANY_ROLE,) if self._replica.takes_up_roles else ()
        await caller.resolve(Permission(action, role) for action in USUAL_ACTIONS for role in roles)
        while True:
            try:
                if route.checks_access:
                    # A team can still see and remove its work after its role's flag is gone.
                    caller.require_any("view", [*roles, *(store.roles if store else ()), *wildcard])
                else:
                    caller.require(Permission("view" if is_read else "run", each) for each in roles)
                with _all_or_nothing(store, request) if store else contextlib.nullcontext():
                    result = route.handler(subject, request)
                    if inspect.isawaitable(result):
                        result = await result
                break
            except UnresolvedError as error:
                caller.forget_changes()
                await caller.resolve(error.permissions)
            except HttpError as error:
                caller.forget_changes()
                if store is not None and store.is_aborted:
                    raise  # A returned response would wait for a commit that never comes.
                return error.response()
        if not is_read and not route.checks_access:
            caller.audit("run", roles[0], f"{request.method} {request.scope['path']}")
        if result is None:
            return Response(status_code=204)
        return result if isinstance(result, Response) else json_response(result)

    async def _wait_for_step_down(self, scheduler: DeclarativeScheduler) -> None:
        while self._replica.scheduler is scheduler:  # noqa: ASYNC110 - A replica has no event.
            await asyncio.sleep(POLL_S)


def _refusal(error: StoreFullError | UnstorableError) -> HttpError:
    return HttpError(409 if isinstance(error, StoreFullError) else 400, str(error))


@contextlib.contextmanager
def _all_or_nothing(store: Store, request: Request) -> Iterator[None]:
    """Run a handler, and discard its uncommitted changes if it fails halfway."""
    try:
        with store.using_reserve() if request.method == "DELETE" else contextlib.nullcontext():
            yield
    except Exception as error:
        step = store.current_step()
        if isinstance(error, (HttpError, UnresolvedError, RoleNeededError, RoleRefusedError)):
            is_halfway = step.was_refused and (step.has_assigned or step.has_deleted)
        elif isinstance(error, StoreFullError) and not step.was_refused:
            is_halfway = step.has_assigned  # A handler may trim history before `require_room`.
        else:
            is_halfway = step.has_assigned or step.has_deleted
        if is_halfway:
            subject = f"{request.method} {request.scope['path']}"
            store.abort(LeadershipLostError(f"discarding the changes of {subject}: {error!r}"))
        raise


async def _wait_for_new_verdicts(
    caller: Caller, scheduler: DeclarativeScheduler, roles: Sequence[str]
) -> None:
    """Return once the caller's permissions differ, or its credentials are no longer valid.

    A role that is added to `roles` also counts, because the stream has no verdicts for it.
    """
    while True:
        await asyncio.sleep(RECHECK_S)
        if not set(scheduler.term.framework.roles) <= set(roles):
            return
        try:
            if await caller.has_changed():
                return
        except HttpError as error:
            if error.status != 503:
                return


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
