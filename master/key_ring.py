"""The keys with which this master encrypts and decrypts tasks' secrets."""

from collections.abc import Iterator

import structlog

from master.core.secrets.records import SecretStore
from observability.diagnosis.results import error, ok
from protocol.messages.operator import DiagnosticCheck
from protocol.security.secrets_key import SecretsKey, SecretsKeyError, load_key_file
from protocol.support.reloading import reload_on_hangup
from protocol.support.text import count_of

log = structlog.get_logger()

CHECK = "secrets key"
COPY_REMEDY = (
    "copy the cluster's key file to this master and name it in the setting `secrets_key`; "
    "see docs/guide/secrets.md"
)
CREATE_REMEDY = (
    "create a key file with `quorate secret add-key FILE`, copy it to every master and name it in "
    "the setting `secrets_key`"
)


class KeyRing:
    """The content of the key file. An unusable file does not stop the master.

    The file is read again on SIGHUP, for a diagnosis or a rotation, and when a key is missing.
    """

    def __init__(self, path: str, master: str) -> None:
        self.keys: dict[str, SecretsKey] = {}  # By id, oldest first.
        self.problem = ""  # The reason why the file could not be read the last time.
        self._path, self._master = path, master
        self.reload()
        if path:
            reload_on_hangup(self)

    def reload(self) -> None:
        """Read the file. If it is unusable, log the reason and keep the current keys."""
        if not self._path:
            return
        try:
            self.keys, self.problem = load_key_file(self._path), ""
        except SecretsKeyError as problem:
            if str(problem) != self.problem:
                log.error("cannot read the key file for secrets", reason=str(problem))
            self.problem = str(problem)

    def find(self, key_id: str) -> SecretsKey:
        """Return the key with this id or, without an id, the newest. Raises: SecretsKeyError."""
        if key_id not in self.keys:
            self.reload()
        if key := self.keys.get(key_id or next(reversed(self.keys), "")):
            return key
        wanted = f"the key {key_id[:40]}" if key_id else "a key for secrets"
        remedy = COPY_REMEDY if key_id else CREATE_REMEDY
        raise SecretsKeyError(f"master {self._master} lacks {wanted}: {self._cause}; {remedy}")

    def diagnose(self, store: SecretStore) -> Iterator[DiagnosticCheck]:
        """Check that the file, as a restarted master would read it, decrypts every secret."""
        self.reload()
        counts = store.count_by_key()
        missing = [each for each in counts if each not in self.keys]
        if missing:
            count = count_of(sum(counts[each] for each in missing), "secret")
            text = f"{count} cannot be decrypted without key {', '.join(missing)}: {self._cause}"
            yield error(CHECK, text, COPY_REMEDY)
        elif self.problem:
            yield error(CHECK, self.problem, COPY_REMEDY)
        elif self.keys:
            yield ok(CHECK, f"the newest key in the file is {next(reversed(self.keys))}")

    @property
    def _cause(self) -> str:
        if not self._path:
            return "`secrets_key` is not set"
        return self.problem or f"{self._path} has only {', '.join(self.keys)}"
