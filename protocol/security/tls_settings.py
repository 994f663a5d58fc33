"""The TLS and Kerberos settings of a client or a listener, and their text form."""

import os
from collections.abc import Mapping
from dataclasses import dataclass, replace

from protocol.parsing.text_files import expand_home

_PATH_KEYS = ("tls_ca", "tls_cert", "tls_key")
_SWITCH_KEYS = ("require_tls", "disable_tls", "kerberos")
CLIENT_KEYS = (*_SWITCH_KEYS, *_PATH_KEYS)
BOOLEANS = dict.fromkeys(("true", "yes", "on", "1"), True) | dict.fromkeys(
    ("false", "no", "off", "0"), False
)


class TlsError(ValueError):
    """A TLS setting, certificate or key is unusable. The message names it and the remedy."""


@dataclass(frozen=True, slots=True)
class TlsSettings:
    """How a process secures its connections. The defaults use TLS with a generated certificate."""

    require_tls: bool = False  # Refuse unencrypted connections.
    disable_tls: bool = False
    tls_ca: str = ""  # The CA certificates that sign the peers' certificates.
    tls_cert: str = ""  # The own certificate chain.
    tls_key: str = ""  # The own private key. If empty, it is in the file `tls_cert`.
    tls_client_auth: bool = False  # A listener demands a certificate that `tls_ca` signed.
    kerberos: bool = False  # A client authenticates with the user's Kerberos ticket.
    kerberos_keytab: str = ""  # A listener accepts Kerberos tickets for the keys in this file.

    @property
    def client_needs_tls(self) -> bool:
        """Whether a client must not fall back to an unencrypted connection."""
        return self.require_tls or self.kerberos or bool(self.tls_ca)

    @property
    def server_needs_tls(self) -> bool:
        """Whether a server must refuse unencrypted connections."""
        return self.require_tls or self.tls_client_auth

    def problems(self) -> list[str]:
        """Return the contradictions among the settings, without reading any file."""
        found = []
        if self.tls_key and not self.tls_cert:
            found.append("tls_key: set tls_cert too")
        if self.tls_client_auth and not self.tls_ca:
            found.append("tls_client_auth: set tls_ca to the CA that signs the client certificates")
        if self.disable_tls and self != TlsSettings(disable_tls=True):
            found.append("disable_tls: cannot be combined with other TLS or Kerberos settings")
        return found

    def with_text(self, key: str, text: str, directory: str = "") -> "TlsSettings":
        """Return a copy in which one of `CLIENT_KEYS` has the value that `text` spells.

        A relative path starts at `directory`. Raises: TlsError.
        """
        text = text.strip()
        if len(text) >= 2 and text[0] == text[-1] and text[0] in "\"'":
            text = text[1:-1]
        if key in _PATH_KEYS:
            if "\0" in text:
                raise TlsError("a path must not contain a NUL character")
            if not text:  # An empty template variable must not turn verification off.
                raise TlsError("the path is empty")
            path = os.path.join(directory, expand_home(text))
            return replace(self, **{key: path})  # type: ignore[arg-type]
        if text.lower() not in BOOLEANS:
            raise TlsError("expected true or false")
        return replace(self, **{key: BOOLEANS[text.lower()]})  # type: ignore[arg-type]

    def with_environment(self, environ: Mapping[str, str] = os.environ) -> "TlsSettings":
        """Return a copy in which variables such as QUORATE_TLS_CA override the client settings.

        Raises: TlsError.
        """
        settings = self
        for key in CLIENT_KEYS:
            name = f"QUORATE_{key.upper()}"
            if environ.get(name):
                try:
                    settings = settings.with_text(key, environ[name])
                except TlsError as error:
                    raise TlsError(f"{name}: {error}") from None
        return settings

    def to_lines(self) -> list[str]:
        """Return the client settings that are set, as lines of a credentials file."""
        switches = [f"{key} = true" for key in _SWITCH_KEYS if getattr(self, key)]
        paths = {key: getattr(self, key) for key in _PATH_KEYS}
        return switches + [
            f'{key} = "{os.path.abspath(path)}"' for key, path in paths.items() if path
        ]
