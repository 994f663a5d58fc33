"""Web: pages of strangers, from where the operator lets them be fetched from.

What is refused is looked at where we connect, after names are resolved: no name, redirect or odd
spelling of an address gets around it.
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
from protocol.model.uris import conceal_secrets

SCHEMES = ("http", "https")
STALL_S = 60.0  # a server that is silent for so long is given up
WRAPPED = ipaddress.IPv6Network("64:ff9b::/96")  # IPv4 addresses as NAT64 writes them

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


class PageError(ValueError):
    """The server answers, but not with the page."""

    def __init__(self, status: int, reason: str, headers: Message) -> None:
        super().__init__(f"HTTP {status} {reason}")
        self.status = status
        self.headers = headers


@dataclass(frozen=True, slots=True)
class WebPolicy:
    """Which addresses are never asked, how many redirects are followed, by which proxy if any.

    A proxy connects by itself: then it decides about addresses.
    """

    blocked: tuple[Network, ...] = ()
    blocks_machine: bool = False  # all addresses that it has when it is asked for one
    redirects_max: int = 10
    proxy: str = ""

    def check(self, address: str) -> None:
        """Raises: ValueError for an address that is blocked."""
        found = ipaddress.ip_address(address.partition("%")[0])
        if isinstance(found, ipaddress.IPv6Address):
            if found.ipv4_mapped is not None:
                found = found.ipv4_mapped
            elif found in WRAPPED:
                found = ipaddress.IPv4Address(found.packed[-4:])
        if self.blocks_machine and str(found) in _list_addresses():
            raise ValueError(f"{address} is this machine, which fetch_blocked forbids here")
        for network in self.blocked:
            if found.version == network.version and found in network:
                raise ValueError(f"{address} is in {network}, which fetch_blocked forbids here")


@dataclass(frozen=True, slots=True)
class Web:
    """The web as one transfer may use it: a page at a time, until it is cancelled."""

    policy: WebPolicy = WebPolicy()
    cancellation: Cancellation = field(default_factory=Cancellation)


def open_page(url: str, web: Web, headers: Mapping[str, str] | None = None) -> HTTPResponse:
    """Return the answer to a GET, with its content still to be read; the caller closes it.

    Raises: PageError, ValueError, OSError, Unwanted.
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
        page = opener.open(request, timeout=STALL_S)
    except urllib.error.HTTPError as error:
        error.close()  # it is a response too, and holds the connection
        raise PageError(error.code, error.reason, error.headers) from None
    except urllib.error.URLError as error:
        if isinstance(error.reason, Exception):
            raise error.reason from None
        raise
    assert isinstance(page, HTTPResponse)
    return page


class _Redirects(urllib.request.HTTPRedirectHandler):
    """Follows redirects to pages only, and reads nothing of what comes with them."""

    inf_msg = "redirected too often; the last answer was: "

    def redirect_request(
        self,
        req: urllib.request.Request,
        fp: IO[bytes],
        code: int,
        msg: str,
        headers: HTTPMessage,
        newurl: str,
    ) -> urllib.request.Request | None:
        fp.close()  # or all of it would be read, however much that is
        shown = conceal_secrets(newurl)[:200]
        if self.max_redirections == 0:
            raise ValueError(f"it redirects to {shown!r}, and no redirect is followed here")
        target = urllib.parse.urlsplit(newurl)
        if target.scheme not in SCHEMES:
            raise ValueError(f"it redirects to {shown!r}, and only http(s) is followed")
        if req.type == "https" and target.scheme == "http":
            raise ValueError(f"it redirects from https to {shown!r}, where all can read it")
        newurl, login = _split_login(newurl)
        followed = super().redirect_request(req, fp, code, msg, headers, newurl)
        if followed is None:
            return None
        if followed.host != req.host:
            followed.remove_header("Authorization")  # it was meant for the first server
        for name, value in login.items():
            followed.add_header(name, value)
        return followed


def _list_addresses() -> set[str]:
    """Return the addresses of this machine: containers' networks and cables come and go."""
    found = (each for of_device in psutil.net_if_addrs().values() for each in of_device)
    return {each.address.partition("%")[0] for each in found}


def _split_login(url: str) -> tuple[str, dict[str, str]]:
    """Return a URL without the user and password in it, and the header that tells them."""
    split = urllib.parse.urlsplit(url)
    login, at, host = split.netloc.rpartition("@")
    if not at:
        return url, {}
    user, _, password = (urllib.parse.unquote(each) for each in login.partition(":"))
    packed = base64.b64encode(f"{user}:{password}".encode()).decode()
    return split._replace(netloc=host).geturl(), {"Authorization": f"Basic {packed}"}


class _Plain(urllib.request.HTTPHandler):
    def __init__(self, web: Web) -> None:
        super().__init__()
        self._web = web

    def http_open(self, req: urllib.request.Request) -> HTTPResponse:
        return self.do_open(partial(_make_connection, HTTPConnection, self._web), req)


class _Secure(urllib.request.HTTPSHandler):
    def __init__(self, web: Web) -> None:
        super().__init__()
        self._web = web

    def https_open(self, req: urllib.request.Request) -> HTTPResponse:
        kind = partial(_make_connection, HTTPSConnection, self._web)
        return self.do_open(kind, req, context=_trusted())


def _make_connection(
    kind: type[HTTPConnection], web: Web, host: str, **options: Any
) -> HTTPConnection:
    """A connection that will be opened by `_connect`."""
    connection = kind(host, **options)
    connection._create_connection = partial(_connect, web)  # type: ignore[attr-defined] # no other way
    return connection


@cache
def _trusted() -> ssl.SSLContext:
    return ssl.create_default_context()  # reads some hundred certificates


def _with(kind: type, **changes: object) -> Any:
    """A class like this one with other class variables, where urllib has no other way."""
    return type(kind.__name__, (kind,), changes)


def _connect(web: Web, server: tuple[str, int], *_options: object) -> socket.socket:
    """Connect to the first address that answers; one that is blocked ends it.

    Raises: ValueError, OSError, Unwanted.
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
            web.cancellation.check()  # it may have been cancelled before there was anything to end
        except OSError as error:
            connection.close()
            failure = error
        except BaseException:
            connection.close()
            raise
        else:
            return connection
    raise failure or OSError(f"{server[0]} has no address")
