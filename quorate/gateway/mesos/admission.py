"""Decide whether a master's gateway serves a Mesos request, and for which principal."""

from starlette.requests import Request

from master.gateway_process import uses_https
from quorate.gateway.call import Call
from quorate.gateway.gateway import Gateway
from quorate.gateway.mesos.router import Route
from quorate.gateway.origins import OwnHosts, is_from_browser
from schedulers.sdk.http.errors import HttpError


class Admission:
    """The `admit` function of a master's router. A public route gets the empty principal."""

    def __init__(self, gateway: Gateway) -> None:
        config = gateway.config
        self._gateway = gateway
        self._needs_https = uses_https(config) and not config.http_allow_plaintext
        self._own_hosts = OwnHosts(config.http, config.name)

    async def __call__(self, request: Request, route: Route[Call]) -> Call:
        gateway, config = self._gateway, self._gateway.config
        if route.is_public:
            return Call(gateway, request, "")
        if self._needs_https and request.scope["scheme"] != "https":
            text = (
                "this gateway serves only HTTPS; use an https:// URL, or start the master with "
                "--set http_allow_plaintext=true for clients without TLS"
            )
            raise HttpError(400, text)
        if (config.insecure or config.http_anonymous) and is_from_browser(request):
            self._own_hosts.require(request)
        await gateway.mirror.wait_until_loaded()
        principal = await gateway.authenticator.authenticate(
            request, route.link_role, config.http_anonymous
        )
        return Call(gateway, request, principal)
