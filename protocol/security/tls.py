"""TLS 1.3 contexts for listeners and clients, of the native protocol and of HTTP."""

import contextlib
import datetime
import hashlib
import os
import ssl
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from protocol.security.tls_settings import TlsError, TlsSettings
from protocol.support.library_logging import log
from protocol.support.private_files import open_private
from protocol.support.reloading import reload_on_hangup

PEM_BYTES_MAX = 1 << 20  # Five times the size of a system's bundle of public CAs.
CLIENT_CONTEXTS_MAX = 64
OPENSSL_3_5 = 0x30500000

_Stamps = tuple[tuple[int, int] | None, ...]
_client_contexts: dict[tuple[TlsSettings, str], tuple[_Stamps, ssl.SSLContext]] = {}


@dataclass(frozen=True, slots=True)
class ServerCertificate:
    """A loaded certificate and the context that presents it."""

    context: ssl.SSLContext
    der: bytes
    binding: bytes
    expires: datetime.datetime


class ServerTls:
    """The certificate of one listener. SIGHUP reloads it, and open connections are not affected.

    Without `tls_cert`, a self-signed certificate for `hosts` is generated. It is kept in the file
    `store` if one is named, so that it survives restarts, and otherwise only in memory.
    Raises: TlsError.
    """

    def __init__(self, settings: TlsSettings, hosts: Iterable[str] = (), store: str = "") -> None:
        for problem in settings.problems():
            raise TlsError(problem)
        self._settings = settings
        self._generated = b"" if settings.tls_cert else _generate(tuple(hosts), store)
        self.current = self._load()
        if settings.tls_cert or settings.tls_ca:
            reload_on_hangup(self)

    @property
    def is_generated(self) -> bool:
        """Whether the certificate is self-signed and not configured by the operator."""
        return bool(self._generated)

    @property
    def certificate_pem(self) -> str:
        """The current certificate without its key, which clients can pin."""
        return ssl.DER_cert_to_PEM_cert(self.current.der)

    def listener_context(self) -> ssl.SSLContext:
        """Return a context for asyncio or uvicorn that always presents the current certificate."""

        def use_current(connection: ssl.SSLObject, _name: object, _context: object) -> None:
            connection.context = self.current.context

        context = self._load().context
        context.sni_callback = use_current  # OpenSSL also calls it for a client that sends no name.
        return context

    def reload(self) -> bool:
        """Read the files again and return whether that worked. A failure changes nothing."""
        try:
            self.current = self._load()
        except TlsError as error:
            log.error("reloading failed; the previous certificate stays in use", reason=str(error))
            return False
        expires = self.current.expires.isoformat()
        log.info("certificate reloaded", path=self._settings.tls_cert, expires=expires)
        return True

    def _load(self) -> ServerCertificate:
        from protocol.security import certificates

        settings = self._settings
        context = _new_context(ssl.PROTOCOL_TLS_SERVER)
        context.num_tickets = 0  # A resumed session has no certificate to bind the handshake to.
        # The context and the binding come from one read, even if the file is being replaced.
        chain = self._generated or _read_pem("tls_cert", settings.tls_cert)
        leaf = certificates.parse_certificate(chain, f"tls_cert: {settings.tls_cert}")
        _load_chain(context, chain, settings)
        if settings.tls_client_auth:
            context.verify_mode = ssl.CERT_REQUIRED
            _load_authorities(context, settings.tls_ca)
        der, expires = certificates.to_der(leaf), leaf.not_valid_after_utc
        if expires < datetime.datetime.now(datetime.UTC):
            log.warning("the certificate has expired; renew it", path=settings.tls_cert)
        return ServerCertificate(context, der, channel_binding(der), expires)


def channel_binding(der: bytes) -> bytes:
    """Return the value that ties authentication to a server's certificate.

    This is tls-server-end-point of RFC 5929, except that the hash is always SHA-256.
    """
    return hashlib.sha256(der).digest()


def native_client_context(settings: TlsSettings, alpn: str) -> ssl.SSLContext:
    """Return the context for a connection of the native protocol.

    Without `tls_ca` it accepts every certificate, because the handshake authenticates the server.
    The context is cached until one of its files changes. Raises: TlsError.
    """
    stamps = tuple(map(_stamp, (settings.tls_ca, settings.tls_cert, settings.tls_key)))
    cached = _client_contexts.get((settings, alpn))
    if cached is not None and cached[0] == stamps:
        return cached[1]
    try:
        context = _client_context(settings)
        if not settings.tls_ca:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols([alpn])
        # With Debian's OpenSSL 3.0, the default X25519 costs a server five times as much CPU time
        # per handshake. From 3.5 on, the default is a post-quantum exchange, which is worth more.
        if ssl.OPENSSL_VERSION_NUMBER < OPENSSL_3_5:
            context.set_ecdh_curve("prime256v1")
    except TlsError as error:
        if cached is None:
            raise
        log.error("reloading failed; the previous certificate stays in use", reason=str(error))
        context = cached[1]
    if len(_client_contexts) >= CLIENT_CONTEXTS_MAX:
        _client_contexts.clear()
    _client_contexts[settings, alpn] = (stamps, context)
    return context


def http_client_context(settings: TlsSettings, pinned_pem: str = "") -> ssl.SSLContext:
    """Return the context for an HTTPS client, which always verifies the server.

    With `pinned_pem`, the server must have one of those certificates, under any host name.
    Otherwise `tls_ca`, or else a CA of the system, must have signed a certificate for its host.
    Raises: TlsError.
    """
    context = _client_context(settings, is_pinned=bool(pinned_pem))
    if pinned_pem:
        context.check_hostname = False
        try:
            context.load_verify_locations(cadata=pinned_pem)
        except (ssl.SSLError, TypeError):
            raise TlsError("the server's published certificate is not in PEM format") from None
    elif not settings.tls_ca:
        context.load_default_certs()
    return context


def _client_context(settings: TlsSettings, *, is_pinned: bool = False) -> ssl.SSLContext:
    context = _new_context(ssl.PROTOCOL_TLS_CLIENT)
    if settings.tls_ca and not is_pinned:
        _load_authorities(context, settings.tls_ca)
    if settings.tls_cert:
        _load_chain(context, _read_pem("tls_cert", settings.tls_cert), settings)
    return context


def _new_context(side: int) -> ssl.SSLContext:
    context = ssl.SSLContext(side)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    # An intermediate CA or a pinned certificate can be trusted without its root.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


def _load_authorities(context: ssl.SSLContext, path: str) -> None:
    content = _read_pem("tls_ca", path)
    try:
        context.load_verify_locations(cadata=content.decode("ascii", "ignore"))
    except (ssl.SSLError, ValueError):
        raise TlsError(f"tls_ca: {path} contains no certificate in PEM format") from None


def _load_chain(context: ssl.SSLContext, chain: bytes, settings: TlsSettings) -> None:
    key_path = settings.tls_key or settings.tls_cert
    key = _read_pem("tls_key", settings.tls_key) if settings.tls_key else chain

    def refuse_password() -> bytes:  # OpenSSL would otherwise prompt on the terminal.
        raise TlsError(f"tls_key: {key_path} is encrypted; decrypt it with `openssl pkey`")

    if b"CERTIFICATE-----" not in chain:
        raise TlsError(f"tls_cert: {settings.tls_cert} contains no certificate in PEM format")
    if b"PRIVATE KEY-----" not in key:
        raise TlsError(f"tls_key: {key_path} contains no private key in PEM format")
    try:
        with _as_file(chain) as chain_file, _as_file(key) as key_file:
            context.load_cert_chain(chain_file, key_file, refuse_password)
    except OSError as error:
        reason = getattr(error, "reason", None) or "malformed PEM data"
        if reason in ("KEY_VALUES_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
            raise TlsError(f"tls_key: {key_path} is not the key of {settings.tls_cert}") from None
        reason = reason.lower().replace("_", " ")
        raise TlsError(f"tls_cert: cannot use {settings.tls_cert} or its key: {reason}") from None


@contextlib.contextmanager
def _as_file(content: bytes) -> Iterator[str]:
    """Yield a private file that holds the content, because `ssl` loads keys only from paths."""
    import tempfile

    in_memory = "/dev/shm"  # noqa: S108 - It keeps the key off the disk, and the name is random.
    directory = in_memory if os.access(in_memory, os.W_OK) else None
    with tempfile.NamedTemporaryFile(buffering=0, dir=directory) as file:
        file.write(content)
        yield file.name


def _read_pem(key: str, path: str) -> bytes:
    try:
        with open(path, "rb") as file:
            content = file.read(PEM_BYTES_MAX + 1)
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", error)
        raise TlsError(f"{key}: {path} cannot be read: {reason}") from None
    if len(content) > PEM_BYTES_MAX:
        raise TlsError(f"{key}: {path} is larger than {PEM_BYTES_MAX >> 20} MiB")
    return content.removeprefix(b"\xef\xbb\xbf")


def _stamp(path: str) -> tuple[int, int] | None:
    try:
        status = os.stat(path)
    except (OSError, ValueError):
        return None
    return status.st_ino, status.st_ctime_ns


def _generate(hosts: tuple[str, ...], store: str) -> bytes:
    from protocol.security.certificates import generate_certificate

    if store and os.path.exists(store):
        return _read_pem("the generated certificate", store)
    content = generate_certificate(hosts)
    if store:
        try:
            with open(f"{store}.new", "wb", opener=open_private) as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())
            os.replace(f"{store}.new", store)
        except OSError as error:
            raise TlsError(f"cannot store a certificate in {store}: {error.strerror}") from None
    return content
