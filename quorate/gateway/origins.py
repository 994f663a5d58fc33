"""Refuse requests that a page of another site makes through a user's browser."""

import ipaddress
import socket

from starlette.requests import Request

from protocol.parsing.addresses import parse_address
from schedulers.sdk.http.errors import HttpError

# A page cannot make a browser omit all of these, and programs rarely send any.
BROWSER_HEADERS = ("origin", "referer", "accept-language", "sec-fetch-site")


def is_from_browser(request: Request) -> bool:
    return any(name in request.headers for name in BROWSER_HEADERS)


class OwnHosts:
    """The names of this machine.

    A site can point its own DNS name at the gateway. Without authentication, only the check of the
    host name keeps it from reading and changing the cluster.
    """

    def __init__(self, *addresses: str) -> None:
        own = (parse_address(each)[0].lower() for each in addresses)
        self._names = {"localhost", socket.gethostname().lower(), *own}

    def require(self, request: Request) -> None:
        """Raises: HttpError unless the request names an IP address or one of the own names."""
        host = request.url.hostname or ""
        try:
            ipaddress.ip_address(host)
        except ValueError:
            if host not in self._names:
                text = "without authentication, use the daemon's IP address or its own host name"
                raise HttpError(403, text) from None
