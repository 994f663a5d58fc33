"""The TLS and Kerberos settings that masters, agents and standalone log members share."""

from dataclasses import replace

import msgspec

from protocol.credentials import Credentials
from protocol.parsing.text_files import expand_home
from protocol.security.kerberos import Acceptor
from protocol.security.tls import ServerTls, native_client_context
from protocol.security.tls_settings import TlsSettings
from protocol.support.settings import ConfigError


class TlsConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The base class of a daemon's settings."""

    # Refuse unencrypted connections in both directions. Without it, only peers of a release that
    # has no TLS use them.
    require_tls: bool = False
    # Use no TLS, so that all traffic is readable on the network. For debugging and benchmarks only.
    disable_tls: bool = False
    # The path of the daemon's certificate chain in PEM format, which SIGHUP reloads. If empty, the
    # daemon generates a certificate at each start.
    tls_cert: str = ""
    # The path of the unencrypted private key of `tls_cert`. If empty, the key is in that file.
    tls_key: str = ""
    # The path of the CA certificates in PEM format. If set, the daemon connects only to servers
    # with a certificate that one of them signed for the server's host name or address.
    tls_ca: str = ""
    # Accept only clients with a certificate that `tls_ca` signed (mutual TLS). They still
    # authenticate as a principal.
    tls_client_auth: bool = False
    # The path of the certificate chain for the daemon's HTTPS listeners. If empty, they use
    # `tls_cert`.
    http_tls_cert: str = ""
    # The path of the private key of `http_tls_cert`. If empty, the key is in that file.
    http_tls_key: str = ""
    # Accept only HTTPS clients with a certificate that `tls_ca` signed.
    http_tls_client_auth: bool = False
    # Serve the `metrics` address over HTTPS. `http_tls_cert` and `http_tls_client_auth` imply it.
    metrics_tls: bool = False
    # The path of a Kerberos keytab with the keys of `quorate/HOST` and, for HTTP, `HTTP/HOST`. If
    # empty, Kerberos tickets are not accepted.
    kerberos_keytab: str = ""

    @property
    def tls(self) -> TlsSettings:
        """The settings of the native protocol's listener and outgoing connections."""
        return TlsSettings(
            require_tls=self.require_tls,
            disable_tls=self.disable_tls,
            tls_ca=expand_home(self.tls_ca),
            tls_cert=expand_home(self.tls_cert),
            tls_key=expand_home(self.tls_key),
            tls_client_auth=self.tls_client_auth,
            kerberos_keytab=expand_home(self.kerberos_keytab),
        )

    @property
    def http_tls(self) -> TlsSettings:
        """The settings of the HTTPS listeners."""
        own = (self.http_tls_cert, self.http_tls_key)
        certificate, key = own if self.http_tls_cert else (self.tls_cert, self.tls_key)
        return TlsSettings(
            require_tls=self.require_tls,
            tls_ca=expand_home(self.tls_ca),
            tls_cert=expand_home(certificate),
            tls_key=expand_home(key),
            tls_client_auth=self.http_tls_client_auth,
            kerberos_keytab=expand_home(self.kerberos_keytab),
        )

    @property
    def has_metrics_tls(self) -> bool:
        """Whether the metrics listener uses HTTPS."""
        return self.metrics_tls or self.http_tls_client_auth or bool(self.http_tls_cert)

    @property
    def tls_secrets(self) -> tuple[str, ...]:
        """The paths of the configured files that hold private keys."""
        native, http = self.tls_key or self.tls_cert, self.http_tls_key or self.http_tls_cert
        return tuple(expand_home(path) for path in (native, http, self.kerberos_keytab) if path)

    def secure(self, credentials: Credentials) -> Credentials:
        """Return the credentials with this daemon's TLS settings in place of a client's.

        `require_tls` also applies if only the credentials set it.
        """
        is_required = self.require_tls or credentials.tls.require_tls
        return credentials.with_tls(replace(self.tls, require_tls=is_required))

    def tls_file_problems(self) -> list[str]:
        """Load the configured certificates, keys and keytab, and return the first error."""
        try:
            if self.tls_ca:
                native_client_context(self.tls, "check")
            if self.tls_cert:
                ServerTls(self.tls)
            if self.kerberos_keytab:
                Acceptor(self.tls.kerberos_keytab)
        except ValueError as error:
            return [str(error)]
        try:
            if self.http_tls_cert:
                ServerTls(self.http_tls)
        except ValueError as error:
            return [f"http_{error}"]  # The message starts with the name of the native setting.
        return []

    def check_tls_files(self) -> None:
        """Fail before a daemon starts if one of those files is unusable. Raises: ConfigError."""
        for problem in self.tls_file_problems():
            raise ConfigError(problem)

    def tls_problems(self) -> list[str]:
        """Return the contradictions among the settings, without reading any file."""
        found = self.tls.problems()
        if self.tls_ca and self.tls_client_auth and not self.tls_cert:
            found.append("tls_client_auth: set tls_cert too, because peers will demand it")
        if self.http_tls_key and not self.http_tls_cert:
            found.append("http_tls_key: set http_tls_cert too")
        if self.http_tls_client_auth and not self.tls_ca:
            found.append(
                "http_tls_client_auth: set tls_ca to the CA that signs the client certificates"
            )
        return found
