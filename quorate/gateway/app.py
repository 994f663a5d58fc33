"""The gateway's ASGI application: it checks each request, routes it and reports errors."""

from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, RedirectResponse, Response
from starlette.types import Receive, Scope, Send

from master.core.acl.rights import ANY_RULE
from master.gateway_process import uses_https
from quorate.gateway.api.routes import LOGIN_ROUTES, ROUTES, SESSION_ROUTES
from quorate.gateway.assets import Assets
from quorate.gateway.call import Call
from quorate.gateway.errors import to_http_error
from quorate.gateway.gateway import Gateway
from quorate.gateway.mesos.admission import Admission
from quorate.gateway.mesos.router import Router
from quorate.gateway.mesos.routes import ROUTES as MESOS_ROUTES
from quorate.gateway.origins import OwnHosts
from schedulers.sdk.http.bodies import json_response, receive_body
from schedulers.sdk.http.cross_site import refuse_cross_site
from schedulers.sdk.http.errors import HttpError

API = "/api/"
READY = "/ready"  # Like `/health`, it needs neither a login nor TLS.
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


class App:
    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._assets = Assets()
        config = gateway.config
        self._needs_https = uses_https(config)
        self._own_hosts = OwnHosts(config.http, config.name)
        self._mesos = Router(MESOS_ROUTES, "master", Admission(gateway))

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["path"].startswith("/master/") or self._mesos.find(scope["path"]):
            await self._mesos(scope, receive, send)
            return
        request = Request(scope, receive)
        request.state.response_headers = dict(SECURITY_HEADERS)
        try:
            response = await self._respond(request)
        except ClientDisconnect:
            return
        except Exception as error:
            response = to_http_error(error).response()
        for name, value in request.state.response_headers.items():
            response.headers.setdefault(name, value)
        await response(scope, receive, send)

    async def _respond(self, request: Request) -> Response:
        path: str = request.scope["path"]
        if self._needs_https and request.scope["scheme"] != "https" and path != READY:
            if request.method != "GET" or path != "/":
                raise HttpError(400, "this gateway serves only HTTPS; use an https:// URL")
            return RedirectResponse(request.url.replace(scheme="https"))
        if path.startswith(API):
            return await self._respond_to_api(request, path.removeprefix(API))
        if request.method not in ("GET", "HEAD"):
            raise HttpError(405, f"{path} accepts only GET", headers={"allow": "GET, HEAD"})
        if path == READY:
            problem = await self._explain_unready()
            return PlainTextResponse(f"{problem or 'ok'}\n", 503 if problem else 200)
        return self._assets.respond(request)

    async def _respond_to_api(self, request: Request, name: str) -> Response:
        gateway, key = self._gateway, (request.method, name)
        self._refuse_other_sites(request)
        if int(request.headers.get("content-length", 0)) > REQUEST_BYTES_MAX:
            raise HttpError(413, f"the request body exceeds the limit of {REQUEST_BYTES_MAX} bytes")
        await receive_body(request)
        await gateway.mirror.wait_until_loaded()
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
        if self._gateway.config.insecure:
            self._own_hosts.require(request)
        refuse_cross_site(request, self._gateway.config.http, is_authenticated=True)

    async def _explain_unready(self) -> str:
        if self._gateway.mirror.error:
            return self._gateway.mirror.error
        return "" if await self._gateway.has_leader() else "the master knows no leader"
