"""Credentials: principals, their secrets, and the connection roles that each may use."""

import os
import re
import stat
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from protocol.messages.link import LinkRole
from protocol.parsing.text_files import FILE_BYTES_MAX, FileError, expand_home, read_stream
from protocol.security.rotation import FileContent, RotatingSecrets
from protocol.security.tls_settings import BOOLEANS, CLIENT_KEYS, TlsError, TlsSettings

CREDENTIALS_BYTES_MAX = FILE_BYTES_MAX
PRINCIPALS_MAX = 1000  # At startup a server derives a key for each principal, at about 1 ms each.
PRINCIPAL_CHARS_MAX = 128
SECRET_CHARS_MAX = 1024

_ROLES = {role.name.lower(): role for role in LinkRole if role != LinkRole.UNSET}
_FORM = "expected `principal secret [role,role…]`"
# The remains of a template whose variable was empty or was not substituted, or a comment sign.
_PLACEHOLDER = re.compile(r"""#+|""|''|\$\{.*|\{\{.*""")
_SETTING = re.compile(rf"\s*({'|'.join(CLIENT_KEYS)})\s*=(.*)")
_SETTING_VALUE = re.compile(r"""\s*("[^"]*"|'[^']*'|.*?)(\s#.*)?""")


class CredentialsError(ValueError):
    """The credentials are unusable. The message names the line or file mode and the remedy."""


@dataclass(frozen=True, slots=True)
class Credential:
    """One principal's secret and allowed connection roles. An empty `roles` allows every role."""

    secret: str = field(repr=False)
    roles: frozenset[LinkRole] = frozenset()


class Credentials:
    """The principals that this process knows, with their secrets.

    Load them with `load_credentials`. `Credentials.insecure()` disables authentication: a client
    sends no proof, and a server accepts every client. `tls` holds the settings for encryption and
    Kerberos; by default they come from the QUORATE_* environment variables.

    Credentials that were loaded from a file follow it: each new connection uses the secret that the
    file holds at that time.
    """

    __slots__ = ("_by_principal", "_rotating", "is_insecure", "tls")

    def __init__(
        self,
        by_principal: Mapping[str, Credential],
        is_insecure: bool = False,
        tls: TlsSettings | None = None,
    ) -> None:
        self._by_principal = dict(by_principal)
        self._rotating: RotatingSecrets | None = None
        self.is_insecure = is_insecure
        self.tls = _with_environment(TlsSettings()) if tls is None else tls

    @classmethod
    def insecure(cls) -> "Credentials":
        """Return credentials that disable authentication. For local testing only."""
        return cls({}, is_insecure=True)

    def with_tls(self, tls: TlsSettings) -> "Credentials":
        """Return the same principals with other settings for encryption and Kerberos."""
        copy = Credentials(self._by_principal, self.is_insecure, tls)
        copy._rotating = self._rotating
        return copy

    def with_secret(self, principal: str, secret: str) -> "Credentials":
        """Return credentials for only this principal, with the same TLS settings."""
        tls = replace(self.tls, kerberos=False, require_tls=self.tls.client_needs_tls)
        return Credentials({principal: Credential(secret)}, tls=tls)

    @property
    def principals(self) -> tuple[str, ...]:
        """The names of all principals, in file order."""
        return tuple(self._by_principal)

    def secret_of(self, principal: str) -> str | None:
        """Return the principal's secret, or None if the principal is unknown."""
        return next(iter(self.secrets_of(principal)), None)

    def secrets_of(self, principal: str) -> tuple[str, ...]:
        """Return the principal's secret and, for an hour after its file changed, the one before."""
        credential = self._by_principal.get(principal)
        if credential is None:
            return ()
        return (credential.secret,) if self._rotating is None else self._rotating.of(principal)

    @property
    def path(self) -> str:
        """The file that the secrets follow, or "" if there is none."""
        return "" if self._rotating is None else self._rotating.path

    def refresh(self) -> None:
        """Read the secrets from their file again. An unusable file leaves them as they are."""
        if self._rotating is not None:
            self._rotating.refresh()

    def may(self, principal: str, role: LinkRole) -> bool:
        """Return whether the principal may connect in this role. Always true if insecure."""
        if self.is_insecure:
            return True
        credential = self._by_principal.get(principal)
        return credential is not None and (not credential.roles or role in credential.roles)

    def principal_for(self, role: LinkRole) -> str:
        """Return the first principal that may connect in this role, or "" if none is needed.

        Insecure credentials need no principal, and a Kerberos ticket names its own.
        Raises: CredentialsError if no principal has the role.
        """
        if self.is_insecure or self.tls.kerberos:
            return ""
        for principal in self._by_principal:
            if self.may(principal, role):
                return principal
        name = role.name.lower()
        raise CredentialsError(
            f"no principal has the role {name}; add `NAME SECRET {name}` to the credentials"
        )


def load_credentials(path: str) -> Credentials:
    """Read a credentials file.

    Each line is `principal secret [role,role…]`, and `#` starts a comment. A principal without
    roles may use every role. A line such as `require_tls = true` sets one of the client's TLS
    settings. The file must not be accessible to group or others (use mode 600).
    Raises: CredentialsError if the file is unreadable, has a wider mode or is malformed.
    """
    text = _read_private(path).text
    absolute = os.path.abspath(expand_home(path))
    directory = os.path.dirname(absolute)
    credentials = parse_credentials(text, path, directory)

    def read() -> FileContent:
        if os.path.exists(absolute) and not os.path.isfile(absolute):  # Opening a pipe can block.
            raise CredentialsError(f"credentials file {absolute} is no longer a regular file")
        return _read_private(absolute)

    def parse(text: str) -> dict[str, str]:
        found = parse_credentials(text, absolute, directory)._by_principal
        return {principal: each.secret for principal, each in found.items()}

    if os.path.isfile(absolute):  # A pipe can be read only once.
        credentials._rotating = RotatingSecrets(absolute, text, read, parse)
    return credentials


def _read_private(path: str) -> FileContent:
    try:
        with open(expand_home(path), "rb") as file:
            status = os.fstat(file.fileno())
            text = read_stream(file, path, CREDENTIALS_BYTES_MAX)
    except FileError as error:
        raise CredentialsError(f"credentials file {error}") from None
    except OSError as error:
        raise CredentialsError(
            f"credentials file {path} cannot be read: {error.strerror}"
        ) from error
    if (mode := stat.S_IMODE(status.st_mode)) & 0o077:
        raise CredentialsError(
            f"credentials file {path} is accessible to group or others (mode {mode:04o}); "
            f"fix it with: chmod 600 {path}"
        )
    return FileContent(text, status.st_ctime)


def parse_credentials(text: str, source: str = "credentials", directory: str = "") -> Credentials:
    """Parse the text of a credentials file. `source` names the file in error messages.

    Relative paths in the settings start at `directory`.
    Raises: CredentialsError, which names the line but never includes the secret.
    """
    by_principal: dict[str, Credential] = {}
    tls, seen = TlsSettings(), set[str]()
    for number, line in enumerate(re.split(r"\r\n?|\n", text.removeprefix("\ufeff")), start=1):
        words = _without_comment(line.split())
        if not words:
            continue
        where = f"{source} line {number}"
        if setting := _SETTING.fullmatch(line):
            if setting[1] in seen:
                raise CredentialsError(f"{where}: {setting[1]} is set twice")
            seen.add(setting[1])
            tls = _with_setting(tls, setting[1], setting[2], directory, where)
            continue
        principal, secret, roles = _split_line(words, where)
        if len(principal) > PRINCIPAL_CHARS_MAX or not principal.isprintable():
            raise CredentialsError(
                f"{where}: a principal is at most {PRINCIPAL_CHARS_MAX} printable characters"
            )
        if len(secret) > SECRET_CHARS_MAX:
            raise CredentialsError(f"{where}: a secret is at most {SECRET_CHARS_MAX} characters")
        if principal in by_principal:
            raise CredentialsError(f"{where}: principal {principal} appears twice")
        if len(by_principal) >= PRINCIPALS_MAX:
            raise CredentialsError(f"{where}: more than {PRINCIPALS_MAX} principals")
        by_principal[principal] = Credential(secret, roles)
    tls = _with_environment(tls)
    if not by_principal and not tls.kerberos:
        raise CredentialsError(f"{source} contains no principal")
    return Credentials(by_principal, tls=tls)


def _with_setting(tls: TlsSettings, key: str, text: str, directory: str, where: str) -> TlsSettings:
    value = _SETTING_VALUE.fullmatch(text.rstrip())
    assert value is not None
    try:
        return tls.with_text(key, value[1], directory)
    except TlsError as error:
        raise CredentialsError(f"{where}: {key}: {error}") from None


def _with_environment(tls: TlsSettings) -> TlsSettings:
    try:
        tls = tls.with_environment()
    except TlsError as error:
        raise CredentialsError(str(error)) from None
    for problem in tls.problems():
        raise CredentialsError(problem)
    return tls


def _without_comment(words: list[str]) -> list[str]:
    for position, word in enumerate(words):
        if word.startswith("#") and position != 1:  # A secret may start with "#".
            return words[:position]
    return words


def _split_line(words: list[str], where: str) -> tuple[str, str, frozenset[LinkRole]]:
    """Return the principal, the secret and the roles of a line.

    A line without roles grants every role, so any line that may have lost a word is refused.
    """
    if words[0].startswith(("{", "[", '"', "//", ";")):
        raise CredentialsError(f"{where}: {_FORM}, not JSON; only `#` starts a comment")
    _refuse_misspelt_setting(words, where)
    listed = re.sub(" ?, ?", ",", " ".join(words[2:]))
    if len(words) < 2 or " " in listed:
        raise CredentialsError(f"{where}: {_FORM}")
    principal, secret = words[:2]
    names = [name.removesuffix("s") for name in re.split("[,;:]", secret.lower()) if name]
    ends_with_role = bool(names) and names[-1] in _ROLES
    if _PLACEHOLDER.fullmatch(secret) or (ends_with_role and (not listed or secret[-1] == ",")):
        raise CredentialsError(
            f"{where}: the secret is missing, because the second word is a role or a placeholder; "
            f"{_FORM}"
        )
    return principal, secret, _parse_roles(listed, where, may_be_secret=ends_with_role)


def _refuse_misspelt_setting(words: list[str], where: str) -> None:
    """Refuse `require_tls true`, which would define a principal with every role and that secret."""
    if words[1:2] == ["="]:
        if not set(",".join(words[2:]).lower().split(",")) <= {"", *_ROLES}:
            raise CredentialsError(f"{where}: unknown setting; valid are {', '.join(CLIENT_KEYS)}")
        return
    key = words[0].lower().replace("-", "_").rstrip(":=")
    # Of the keys, only `kerberos` is a plausible name for a principal.
    if (
        key in CLIENT_KEYS
        and len(words) == 2
        and (key != "kerberos" or words[1].lower() in BOOLEANS)
    ):
        raise CredentialsError(f"{where}: {key} is a setting; write `{key} = VALUE`")


def _parse_roles(listed: str, where: str, *, may_be_secret: bool) -> frozenset[LinkRole]:
    names = listed.split(",") if listed else []
    for name in names:
        if name.lower() not in _ROLES:
            # The word may be the secret in the wrong column, or a part of a secret with a space.
            is_shown = not may_be_secret and re.fullmatch("[a-z]{0,16}", name)
            raise CredentialsError(
                f"{where}: unknown role {repr(name) if is_shown else 'in the third word'}; "
                f"valid roles are {', '.join(_ROLES)}"
            )
    return frozenset(_ROLES[name.lower()] for name in names)
