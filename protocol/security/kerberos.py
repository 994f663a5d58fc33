"""Kerberos authentication through GSSAPI, for the native handshake and for HTTP Negotiate.

The package `gssapi` is an optional extra, and it is imported only when Kerberos is used.
"""

import base64
import contextlib
import sys
from collections.abc import Iterator
from typing import Any

from protocol.credentials import PRINCIPAL_CHARS_MAX

MECHANISM = "GSSAPI"
SERVICE = "quorate"
HTTP_SERVICE = "HTTP"
TOKEN_BYTES_MAX = 64 << 10  # Active Directory's tickets reach 48,000 bytes.
_KERBEROS_OID = "1.2.840.113554.1.2.2"
_SPNEGO_OID = "1.3.6.1.5.5.2"


class KerberosError(ValueError):
    """Kerberos is not set up, or a ticket is unusable. The message names the cause."""


class SecurityContext:
    """An established GSSAPI context, whose session key signs the native handshake."""

    def __init__(self, context: Any) -> None:
        self._context = context

    def sign(self, message: bytes) -> bytes:
        """Return the message's integrity code. Raises: KerberosError."""
        with _explained("cannot sign the handshake"):
            return bytes(self._context.get_signature(message))

    def verify(self, message: bytes, signature: bytes) -> bool:
        """Return whether the other side signed the message."""
        try:
            self._context.verify_signature(message, signature)
        except _gssapi().exceptions.GSSError:
            return False
        return True


class Initiator(SecurityContext):
    """The client side. Creating it can block, because it requests a service ticket from the KDC.

    Raises: KerberosError.
    """

    def __init__(self, host: str, service: str = SERVICE, mechanism: str = _KERBEROS_OID) -> None:
        gssapi = _gssapi()
        with _explained(f"no Kerberos ticket for {service}/{host}", "; run kinit if you have none"):
            context = gssapi.SecurityContext(
                name=gssapi.Name(f"{service}@{host}", gssapi.NameType.hostbased_service),
                mech=gssapi.OID.from_int_seq(mechanism),
                # One token completes the context. The server's signature authenticates the server.
                flags=[gssapi.RequirementFlag.integrity],
                usage="initiate",
            )
            self.token = bytes(context.step())
        super().__init__(context)


class Acceptor:
    """The server side, for the keys of one service in a keytab.

    The keytab is read for each ticket, so new keys need no restart. Raises: KerberosError.
    """

    def __init__(self, keytab: str, service: str = SERVICE) -> None:
        gssapi = _gssapi()
        store = {"keytab": f"FILE:{keytab}"}
        if service == SERVICE:
            store["rcache"] = "none:"  # The challenge prevents replays without writing to disk.
        with _explained(f"kerberos_keytab: {keytab} has no usable key for {service}/HOST"):
            name = gssapi.Name(f"{service}@", gssapi.NameType.hostbased_service)
            self._credentials = gssapi.Credentials(name=name, usage="accept", store=store)

    def accept(self, token: bytes) -> tuple[str, SecurityContext, bytes]:
        """Return the client's principal, the context and the reply token, which may be empty.

        Raises: KerberosError.
        """
        if not 0 < len(token) <= TOKEN_BYTES_MAX:
            raise KerberosError(f"a Kerberos token must have 1 to {TOKEN_BYTES_MAX} bytes")
        with _explained("the Kerberos ticket was rejected"):
            context = _gssapi().SecurityContext(creds=self._credentials, usage="accept")
            reply = bytes(context.step(token) or b"")
            if not context.complete or context.mech.dotted_form != _KERBEROS_OID:
                raise KerberosError("the client offered a mechanism other than Kerberos")
            client, server = str(context.initiator_name), str(context.target_name)
        return to_principal(client, server.rpartition("@")[2]), SecurityContext(context), reply


class NegotiateAcceptor:
    """Checks `Authorization: Negotiate` headers (RFC 4559). Raises: KerberosError."""

    def __init__(self, keytab: str) -> None:
        self._acceptor = Acceptor(keytab, HTTP_SERVICE)

    def authenticate(self, header: str) -> tuple[str, str]:
        """Return the principal and the value for the response's WWW-Authenticate header.

        The caller must still check that the principal exists. Raises: KerberosError.
        """
        try:
            token = base64.b64decode(header.strip().partition(" ")[2].strip(), validate=True)
        except ValueError:
            raise KerberosError("the Negotiate token is not valid base64") from None
        principal, _, reply = self._acceptor.accept(token)
        return principal, f"Negotiate {base64.b64encode(reply).decode()}".strip()


def is_negotiate(header: str) -> bool:
    """Return whether an Authorization header uses the Negotiate scheme."""
    return header.strip().partition(" ")[0].lower() == "negotiate"


def negotiate_header(host: str) -> str:
    """Return an Authorization header for one HTTPS request. It can block on the KDC.

    Raises: KerberosError.
    """
    token = Initiator(host, HTTP_SERVICE, _SPNEGO_OID).token
    return f"Negotiate {base64.b64encode(token).decode()}"


def to_principal(name: str, local_realm: str) -> str:
    """Return the Quorate principal of a Kerberos name. Only the server's own realm is removed.

    Raises: KerberosError if the name could be mistaken for an agent, a token or a group.
    """
    principal = name.removesuffix(f"@{local_realm}")
    is_ambiguous = ":" in principal or "\\" in principal
    if is_ambiguous or not principal.isprintable() or not 0 < len(principal) <= PRINCIPAL_CHARS_MAX:
        raise KerberosError(f"the Kerberos name {name[:PRINCIPAL_CHARS_MAX]!r} is not a principal")
    return principal


def _gssapi() -> Any:
    try:
        import gssapi
    except ImportError:
        raise KerberosError(
            f"Kerberos needs an optional package; run: {sys.executable} -m pip install gssapi"
        ) from None
    return gssapi


@contextlib.contextmanager
def _explained(operation: str, remedy: str = "") -> Iterator[None]:
    """Turn the library's errors into a KerberosError with its most specific message."""
    exceptions = _gssapi().exceptions
    try:
        yield
    except (exceptions.GSSError, exceptions.GeneralError, UnicodeError) as error:
        reason = str(error).rpartition("): ")[2]
        raise KerberosError(f"{operation}: {reason}{remedy}") from None
