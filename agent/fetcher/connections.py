"""Sends one HTTP request over a urllib3 connection that enforces the operator's blocklist.

Addresses are checked at connect time, after DNS resolution, so no host name, redirect or
alternative spelling of an address bypasses the blocklist. Connections are not pooled, because a
cancellation shuts down the socket of its transfer.
"""

import http.client
import os
import socket
import ssl
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Self

import urllib3
from urllib3.connection import HTTPConnection, HTTPSConnection

from agent.fetcher.cancellation import Cancellation
from agent.fetcher.dns import find_addresses
from agent.fetcher.http_policy import HttpPolicy
from agent.fetcher.urls import Url, split_url

FALLBACK_S = 5.0  # Connect timeout while the host has further addresses to try.
SHOWN_CHARS_MAX = 40  # Characters of a non-HTTP response that an error message quotes.
HEADERS = {"User-Agent": "quorate", "Accept": "*/*", "Connection": "close"}
DROPPED = (
    ConnectionResetError,
    ConnectionAbortedError,
    BrokenPipeError,
    TimeoutError,
    ssl.SSLEOFError,
    ssl.SSLZeroReturnError,
    http.client.IncompleteRead,
    urllib3.exceptions.TimeoutError,
)


class NetworkError(OSError):
    """The server is unreachable or the connection broke. A retry may help if `is_transient`."""

    def __init__(self, text: str, *, is_transient: bool) -> None:
        super().__init__(text)
        self.is_transient = is_transient


@dataclass(frozen=True, slots=True)
class HttpContext:
    """The policy, timing and cancellation token of one transfer, for one request at a time."""

    policy: HttpPolicy = field(default_factory=HttpPolicy)
    cancellation: Cancellation = field(default_factory=Cancellation)
    stall_s: float = 60.0  # Timeout for a server that sends nothing.
    pauses_s: tuple[float, ...] = (0.2, 1.0, 3.0, 8.0)  # The delay before each retry.
    retry_after_s_max: float = 120.0  # A server that asks for a longer delay is not retried.


class Response:
    """A response whose body is unread. The caller closes it."""

    def __init__(self, connection: HTTPConnection) -> None:
        self._connection = connection
        self._response = connection.getresponse()
        self.status = self._response.status
        self.reason = self._response.reason or ""
        self.headers = self._response.headers
        self.length = self._response.length_remaining or 0  # 0 without a Content-Length.

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def read_chunk(self, size: int) -> bytes:
        """Return up to `size` bytes as soon as any arrive, or b"" at the end of the body.

        Raises: NetworkError, ValueError.
        """
        with _translate_errors():
            return self._response.read1(size)

    def close(self) -> None:
        self._response.close()
        self._connection.close()


def send(
    method: str, url: Url, headers: Mapping[str, str], body: bytes | None, web: HttpContext
) -> Response:
    """Send one request and return its response, whatever the status.

    Raises: NetworkError, ValueError, FetchCancelled.
    """
    connection, target = _make_connection(url, web), url.target
    headers = {"Host": url.authority, **HEADERS, **headers}
    if connection.proxy_login is not None and url.scheme == "http":
        target = url.origin + target
        headers |= connection.proxy_login
    try:
        with _translate_errors():
            # As with curl, the file keeps the bytes that the server sends, in any Content-Encoding.
            connection.request(
                method, target, body, headers, preload_content=False, decode_content=False
            )
            return Response(connection)
    except BaseException:
        connection.close()
        raise


def supports_tls(url: Url, web: HttpContext) -> bool:
    """Return whether the server of an HTTPS URL completes a TLS handshake.

    Raises: ValueError if the address is blocked or the certificate is untrusted; FetchCancelled.
    """
    try:
        with closing(_make_connection(url, web)) as connection, _translate_errors():
            connection.connect()
    except NetworkError:
        return False
    return True


class _FinalResponse(http.client.HTTPResponse):
    """Skips all interim responses, such as 103 Early Hints. The base class skips only 100."""

    def _read_status(self) -> tuple[str, int, str]:
        version, status, reason = super()._read_status()  # type: ignore[misc]
        return version, (100 if 101 < status < 200 else status), reason


class _Connection(HTTPConnection):
    response_class = _FinalResponse
    web: HttpContext
    proxy_login: dict[str, str] | None = None  # Headers for the proxy; None if there is no proxy.

    def _new_conn(self) -> socket.socket:
        """Connect to the first address that accepts. A blocked address aborts the attempt."""
        web = self.web
        failure = OSError(f"{self.host} has no address")
        found = find_addresses((self._dns_host, self.port), web.cancellation)
        for number, (family, kind, protocol, _, address) in enumerate(found, 1):
            if self.proxy_login is None:
                web.policy.check(str(address[0]))
            timeout_s = web.stall_s if number == len(found) else min(web.stall_s, FALLBACK_S)
            try:
                return self._connect(socket.socket(family, kind, protocol), address, timeout_s)
            except OSError as error:
                failure = error
        raise failure

    def _connect(
        self, opened: socket.socket, address: tuple[str, int], timeout_s: float
    ) -> socket.socket:
        try:
            self.web.cancellation.hold_connection(opened)
            opened.settimeout(timeout_s)
            opened.connect(address)
            self.web.cancellation.check()  # A shutdown before `connect` has no effect.
            opened.settimeout(self.web.stall_s)
        except BaseException:
            opened.close()
            raise
        return opened


class _TlsConnection(_Connection, HTTPSConnection):
    pass


def _make_connection(url: Url, web: HttpContext) -> _Connection:
    """Return an unconnected connection to the server of a URL, or to the proxy."""
    is_proxied = web.policy.uses_proxy(url.host, url.port)
    peer = split_url(web.policy.proxy) if is_proxied else url
    connection: _Connection
    if url.scheme == "https":
        context = _find_tls_context(web.policy.ca_files)
        connection = _TlsConnection(peer.host, peer.port, timeout=web.stall_s, ssl_context=context)
    else:
        connection = _Connection(peer.host, peer.port, timeout=web.stall_s)
    connection.web = web
    if is_proxied:
        connection.proxy_login = {"Proxy-Authorization": peer.login} if peer.login else {}
        if url.scheme == "https":
            connection.set_tunnel(url.host, url.port, connection.proxy_login)
    return connection


def _find_tls_context(ca_files: tuple[str, ...]) -> ssl.SSLContext:
    """Return a context that trusts the host's CAs and the current content of `ca_files`."""
    try:
        return _load_tls_context(tuple((path, os.stat(path).st_ctime_ns) for path in ca_files))
    except OSError as error:
        names = ", ".join(ca_files)
        raise ValueError(f"cannot load PEM certificates from {names}: {error.strerror}") from None


@lru_cache(maxsize=16)  # Each context loads over a hundred certificates.
def _load_tls_context(ca_files: tuple[tuple[str, int], ...]) -> ssl.SSLContext:
    context = ssl.create_default_context()
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # An intermediate CA can be trusted.
    for path, _ in ca_files:
        context.load_verify_locations(path)
    return context


@contextmanager
def _translate_errors() -> Iterator[None]:
    """Convert the errors of sockets, TLS and urllib3 to NetworkError, or ValueError if final."""
    try:
        yield
    except (OSError, http.client.HTTPException, urllib3.exceptions.HTTPError) as error:
        is_wrapper = isinstance(
            error, urllib3.exceptions.ProtocolError | urllib3.exceptions.SSLError
        )
        raise _translate(error.__cause__ or error if is_wrapper else error) from error


def _translate(error: BaseException) -> Exception:
    if isinstance(error, ssl.SSLCertVerificationError):
        return ValueError(
            f"the server's certificate is not trusted ({error.verify_message}); "
            "to trust a private CA, set fetch_ca_file"
        )
    if type(error) is http.client.BadStatusLine:
        begin = str(error)[:SHOWN_CHARS_MAX]
        return ValueError(f"the response is not HTTP; it begins with {begin!r}")
    if isinstance(error, http.client.IncompleteRead):
        missing = f" {error.expected} bytes" if error.expected else ""
        return NetworkError(f"the response ended{missing} too early", is_transient=True)
    is_dns_busy = isinstance(error, socket.gaierror) and error.errno == socket.EAI_AGAIN
    is_chunk_cut = isinstance(error, urllib3.exceptions.ProtocolError)
    text = getattr(error, "strerror", None) or str(error)
    return NetworkError(
        text, is_transient=is_dns_busy or is_chunk_cut or isinstance(error, DROPPED)
    )
