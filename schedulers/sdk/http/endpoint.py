"""The address and the certificate that a leading replica publishes, and requests to it."""

import os
from collections.abc import Iterable
from dataclasses import dataclass
from functools import lru_cache

import httpx

from protocol.messages.values import Label
from protocol.model.scheduler_labels import (
    ADDRESS_LABEL,
    CERTIFICATE_LABEL,
    is_loopback,
    pinned_pem,
)
from protocol.security.tls import http_client_context
from protocol.security.tls_settings import TlsError, TlsSettings

TRANSPORTS_MAX = 16


@dataclass(frozen=True, slots=True)
class Endpoint:
    """A replica's `host:port`. `certificate` is empty if it serves only plain HTTP."""

    address: str = ""
    certificate: str = ""

    @classmethod
    def of_labels(cls, labels: Iterable[Label]) -> "Endpoint | None":
        """Return the endpoint in a framework's labels, or None if it has no HTTP API."""
        values = {each.name: each.value for each in labels}
        address = values.get(ADDRESS_LABEL)
        return cls(address, values.get(CERTIFICATE_LABEL, "")) if address else None

    @property
    def url(self) -> str:
        """The base URL."""
        return f"{'https' if self.certificate else 'http'}://{self.address}"

    async def send(self, request: httpx.Request, tls: TlsSettings) -> httpx.Response:
        """Send a request, and return the response with its body unread. The caller closes it.

        `tls` names the CA and the client certificate. Raises: httpx.ConnectError if nothing was
        sent, and otherwise another httpx.TransportError.
        """
        if not self.certificate and tls.client_needs_tls and not is_loopback(self.address):
            raise httpx.ConnectError(f"{self.address} has no TLS; upgrade that scheduler")
        try:
            transport = _transport(self.certificate, tls, _file_stamps(tls))
        except TlsError as error:
            raise httpx.ConnectError(str(error)) from None
        return await transport.handle_async_request(request)


def _file_stamps(tls: TlsSettings) -> tuple[int, ...]:
    paths = (tls.tls_ca, tls.tls_cert, tls.tls_key)
    return tuple(os.stat(each).st_ctime_ns if os.path.exists(each) else 0 for each in paths)


@lru_cache(maxsize=TRANSPORTS_MAX)
def _transport(certificate: str, tls: TlsSettings, _stamps: object) -> httpx.AsyncHTTPTransport:
    """Return a transport, which is made again when one of the settings' files changes."""
    # Each request has its own connection, so a failure to connect proves that it was not sent.
    limits = httpx.Limits(max_connections=None, max_keepalive_connections=0)
    verify = http_client_context(tls, pinned_pem(certificate)) if certificate else False
    return httpx.AsyncHTTPTransport(verify=verify, limits=limits, trust_env=False)
