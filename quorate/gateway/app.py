"""The gateway's ASGI application: it checks each request, routes it and reports errors."""

import asyncio
import contextlib
import ipaddress
import socket

import structlog
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, RedirectResponse, Response
from starlette.types import Receive, Scope, Send

from master.core.acl.rights import ANY_RULE
from master.gateway_process import uses_https
from protocol.errors import Denied, QuorateError
from protocol.model.access import DENIED
from protocol.parsing.addresses import parse_address
from quorate.cli.commands.log.remote_reader import Compacted
from quorate.cli.target import CommandError, RefusedError
from quorate.gateway.api.routes import LOGIN_ROUTES, ROUTES, SESSION_ROUTES
from quorate.gateway.assets import Assets
from quorate.gateway.call import Call
from quorate.gateway.gateway import Gateway
from quorate.planning.errors import InvalidQuestion, PlanningError
from schedulers.sdk.http.bodies import json_response, receive_body
from schedulers.sdk.http.cross_site import refuse_cross_site
from schedulers.sdk.http.errors import HttpError, unavailable

API = "/api/"
PROBES = ("/health", "/ready")  # They need neither a login nor TLS.
LOAD_WAIT_S = 10.0
REQUEST_BYTES_MAX = 16 << 10
SECURITY_HEADERS = {
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
        "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'; trusted-types 'none'"
    ),
    "cache-control": "no-store",
    "cross-origin-resource-policy": "same-origin",
    "referrer-policy": "same-origin",
    "x-content-type-options": "nosniff",
}

log = structlog.get_logger()


class App:
    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._assets = Assets()
        config = gateway.config
        self._needs_https = uses_https(config)
        own = (parse_address(each)[0].lower() for each in (config.http, config.name))
        self._host_names = {"localhost", socket.gethostname().lower(), *own}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        request.state.response_headers = dict(SECURITY_HEADERS)
        try:
            response = await self._respond(request)
        except ClientDisconnect:
            return
        except Exception as error:
            response = _to_http_error(error).response()
        for name, value in request.state.response_headers.items():
            response.headers.setdefault(name, value)
        await response(scope, receive, send)

    async def _respond(self, request: Request) -> Response:
        path: str = request.scope["path"]
        if self._needs_https and request.scope["scheme"] != "https" and path not in PROBES:
            if request.method != "GET" or path != "/":
                raise HttpError(400, "this gateway serves only HTTPS; use an https:// URL")
            return RedirectResponse(request.url.replace(scheme="https"))
        if path.startswith(API):
            return await self._respond_to_api(request, path.removeprefix(API))
        if request.method not in ("GET", "HEAD"):
            raise HttpError(405, f"{path} accepts only GET", headers={"allow": "GET, HEAD"})
        if path in PROBES:
            problem = await self._explain_unready() if path == "/ready" else ""
            return PlainTextResponse(f"{problem or 'ok'}\n", 503 if problem else 200)
        return self._assets.respond(request)

    async def _respond_to_api(self, request: Request, name: str) -> Response:
        gateway, key = self._gateway, (request.method, name)
        self._refuse_other_sites(request)
        if int(request.headers.get("content-length", 0)) > REQUEST_BYTES_MAX:
            raise HttpError(413, f"the request body exceeds the limit of {REQUEST_BYTES_MAX} bytes")
        await receive_body(request)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(gateway.mirror.loaded.wait(), LOAD_WAIT_S)
        if not gateway.mirror.loaded.is_set():
            raise unavailable(gateway.mirror.error)
        if key in LOGIN_ROUTES:
            return json_response(await LOGIN_ROUTES[key](gateway, request))
        call = Call(gateway, request, await gateway.authenticator.authenticate(request))
        if key in SESSION_ROUTES:
            return json_response(await SESSION_ROUTES[key](call))
        if key not in ROUTES:
            raise HttpError(404, f"there is no route {request.method} {API}{name}")
        call.require(ANY_RULE.action, ANY_RULE.role)
        result = await ROUTES[key](call)
        return result if isinstance(result, Response) else json_response(result)

    def _refuse_other_sites(self, request: Request) -> None:
        # A site can point its own DNS name at the gateway. Without authentication, only the check
        # of the host name keeps it from reading and changing the cluster.
        if self._gateway.config.insecure and not self._is_own_host(request.url.hostname or ""):
            text = "without authentication, use the master's IP address or its own host name"
            raise HttpError(403, text)
        refuse_cross_site(request, self._gateway.config.http, is_authenticated=True)

    def _is_own_host(self, host: str) -> bool:
        try:
            ipaddress.ip_address(host)
        except ValueError:
            return host in self._host_names
        return True

    async def _explain_unready(self) -> str:
        if self._gateway.mirror.error:
            return self._gateway.mirror.error
        return "" if await self._gateway.has_leader() else "the master knows no leader"


def _to_http_error(error: Exception) -> HttpError:
    match error:
        case HttpError():
            return error
        case RefusedError():
            return HttpError(_status_of(error.reason), str(error))
        case Denied():
            return HttpError(_status_of(error.code), error.text or error.code)
        case PlanningError():
            return HttpError(400 if isinstance(error, InvalidQuestion) else 422, str(error))
        case Compacted():
            return unavailable("the log was compacted during the read; try again")
        case QuorateError() | CommandError():
            return unavailable(str(error), may_be_applied=True)
    log.error("a request failed", exc_info=error)
    return HttpError(500, "internal error; see the master's log")


def _status_of(reason: str) -> int:
    if reason in (DENIED, "NOT_PERMITTED", "UNKNOWN_PRINCIPAL"):
        return 403
    return 404 if reason.startswith(("UNKNOWN_", "NO_SUCH_")) else 409
