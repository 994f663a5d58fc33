"""An HTTP client for untrusted URLs that enforces the operator's address blocklist.

Addresses are checked at connect time, after DNS resolution, so no host name, redirect or
alternative spelling of an address bypasses the blocklist.
"""

import base64
import ipaddress
import socket
import ssl
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Mapping
from dataclasses import dataclass, field
from email.message import Message
from functools import cache, partial
from http.client import HTTPConnection, HTTPMessage, HTTPResponse, HTTPSConnection
from typing import IO, Any

import psutil

from agent.fetcher.cancellation import Cancellation
from agent.fetcher.dns import find_addresses
from protocol.model.uris import redact_secrets

SCHEMES = ("http", "https")
STALL_S = 60.0  # Timeout for a server that sends nothing.
WRAPPED = ipaddress.IPv6Network("64:ff9b::/96")  # The NAT64 prefix, which embeds IPv4 addresses.

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


class HttpStatusError(ValueError):
    """The server responded with an unexpected HTTP status."""

    def __init__(self, status: int, reason: str, headers: Message) -> None:
        super().__init__(f"HTTP {status} {reason}")
        self.status = status
        self.headers = headers


@dataclass(frozen=True, slots=True)
class HttpPolicy:
    """The blocked addresses, the redirect limit and the optional proxy.

    The blocklist does not apply with a proxy, because the proxy makes the connections.
    """

    blocked: tuple[Network, ...] = ()
    blocks_machine: bool = False  # Block all addresses that the host has at connect time.
    redirects_max: int = 10
    proxy: str = ""

    def check(self, address: str) -> None:
        """Raise ValueError if the address is blocked."""
        found = ipaddress.ip_address(address.partition("%")[0])
        if isinstance(found, ipaddress.IPv6Address):
            if found.ipv4_mapped is not None:
                found = found.ipv4_mapped
            elif found in WRAPPED:
                found = ipaddress.IPv4Address(found.packed[-4:])
        if self.blocks_machine and str(found) in _list_addresses():
            raise ValueError(f"{address} is an address of this host, which fetch_blocked forbids")
        for network in self.blocked:
            if found.version == network.version and found in network:
                raise ValueError(f"{address} is in {network}, which fetch_blocked forbids")


@dataclass(frozen=True, slots=True)
class HttpContext:
    """The HTTP policy and the cancellation token of one transfer, for one request at a time."""

    policy: HttpPolicy = HttpPolicy()
    cancellation: Cancellation = field(default_factory=Cancellation)


def open_url(url: str, web: HttpContext, headers: Mapping[str, str] | None = None) -> HTTPResponse:
    """Send a GET request and return the response with its body unread. The caller closes it.

    Raises: HttpStatusError, ValueError, OSError, FetchCancelled.
    """
    proxies = dict.fromkeys(SCHEMES, web.policy.proxy) if web.policy.proxy else {}
    opener = urllib.request.build_opener(
        _with(_Redirects, max_redirections=web.policy.redirects_max)(),
        urllib.request.ProxyHandler(proxies),
        _Plain(web),
        _Secure(web),
    )
    url, login = _split_login(url)
    request = urllib.request.Request(url, headers={**(headers or {}), **login})  # noqa: S310 - see SCHEMES
    try:
        response = opener.open(request, timeout=STALL_S)
    except urllib.error.HTTPError as error:
        error.close()  # The error is also a response, and holds the connection.
        raise HttpStatusError(error.code, error.reason, error.headers) from None
    except urllib.error.URLError as error:
        if isinstance(error.reason, Exception):
            raise error.reason from None
        raise
    assert isinstance(response, HTTPResponse)
    return response


class _Redirects(urllib.request.HTTPRedirectHandler):
    """Follows only HTTP and HTTPS redirects, and never reads their bodies."""

    inf_msg = "too many redirects; the last response was: "

    def redirect_request(
        self,
        req: urllib.request.Request,
        fp: IO[bytes],
        code: int,
        msg: str,
        headers: HTTPMessage,
        newurl: str,
    ) -> urllib.request.Request | None:
        fp.close()  # Otherwise urllib reads the whole body, whatever its size.
        shown = redact_secrets(newurl)[:200]
        if self.max_redirections == 0:
            raise ValueError(f"redirect to {shown!r} refused: fetch_redirects_max is 0")
        target = urllib.parse.urlsplit(newurl)
        if target.scheme not in SCHEMES:
            raise ValueError(f"redirect to {shown!r} refused: only http(s) is followed")
        if req.type == "https" and target.scheme == "http":
            raise ValueError(f"redirect from https to {shown!r} refused: it is not encrypted")
        newurl, login = _split_login(newurl)
        followed = super().redirect_request(req, fp, code, msg, headers, newurl)
        if followed is None:
            return None
        if followed.host != req.host:
            followed.remove_header("Authorization")  # The credentials are for the first host only.
        for name, value in login.items():
            followed.add_header(name, value)
        return followed


def _list_addresses() -> set[str]:
    """Return the host's current addresses, which change as container networks are created."""
    found = (each for of_device in psutil.net_if_addrs().values() for each in of_device)
    return {each.address.partition("%")[0] for each in found}


def _split_login(url: str) -> tuple[str, dict[str, str]]:
    """Split a URL into the URL without credentials and a Basic Authorization header."""
    split = urllib.parse.urlsplit(url)
    login, at, host = split.netloc.rpartition("@")
    if not at:
        return url, {}
    user, _, password = (urllib.parse.unquote(each) for each in login.partition(":"))
    packed = base64.b64encode(f"{user}:{password}".encode()).decode()
    return split._replace(netloc=host).geturl(), {"Authorization": f"Basic {packed}"}


class _Plain(urllib.request.HTTPHandler):
    def __init__(self, web: HttpContext) -> None:
        super().__init__()
        self._web = web

    def http_open(self, req: urllib.request.Request) -> HTTPResponse:
        return self.do_open(partial(_make_connection, HTTPConnection, self._web), req)


class _Secure(urllib.request.HTTPSHandler):
    def __init__(self, web: HttpContext) -> None:
        super().__init__()
        self._web = web

    def https_open(self, req: urllib.request.Request) -> HTTPResponse:
        kind = partial(_make_connection, HTTPSConnection, self._web)
        return self.do_open(kind, req, context=_trusted())


def _make_connection(
    kind: type[HTTPConnection], web: HttpContext, host: str, **options: Any
) -> HTTPConnection:
    """Return a connection that opens its socket with `_connect`."""
    connection = kind(host, **options)
    connection._create_connection = partial(_connect, web)  # type: ignore[attr-defined] # no other way
    return connection


@cache
def _trusted() -> ssl.SSLContext:
    return ssl.create_default_context()  # Cached, because it loads over a hundred certificates.


def _with(kind: type, **changes: object) -> Any:
    """Return a subclass with other class attributes, for options that urllib has only there."""
    return type(kind.__name__, (kind,), changes)


def _connect(web: HttpContext, server: tuple[str, int], *_options: object) -> socket.socket:
    """Connect to the first address that accepts. A blocked address aborts the attempt.

    Raises: ValueError, OSError, FetchCancelled.
    """
    failure: OSError | None = None
    found = find_addresses(server, web.cancellation)
    for family, kind, protocol, _, address in found:
        if not web.policy.proxy:
            web.policy.check(str(address[0]))
        connection = socket.socket(family, kind, protocol)
        try:
            web.cancellation.hold_connection(connection)
            connection.settimeout(STALL_S)
            connection.connect(address)
            web.cancellation.check()  # A shutdown before `connect` has no effect.
        except OSError as error:
            connection.close()
            failure = error
        except BaseException:
            connection.close()
            raise
        else:
            return connection
    raise failure or OSError(f"{server[0]} has no address")
