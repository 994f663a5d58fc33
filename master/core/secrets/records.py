"""The state records of tasks' secrets. Their field names are stored in snapshots."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

ALL_ROLES = ""  # As a secret's role: every role may use the secret.


@dataclass(frozen=True, slots=True)
class Secret:
    """One encrypted value. `version` changes with the value, but not with the key."""

    key_id: str
    ciphertext: bytes
    version: int
    changed_ns: int
    by: str


@dataclass(slots=True)
class SecretStore:
    """All secrets. Every field is empty in a log before version 3."""

    by_role: dict[str, dict[str, Secret]] = field(default_factory=dict)  # By role and name.
    key_id: str = ""  # The key that encrypts new values. It is empty while there are no secrets.
    # The latest version of any secret. One counter ensures that a name never repeats a version,
    # even after a removal or when a sub-role overrides the secret of an ancestor.
    versions_made: int = 0

    def entries(self) -> Iterator[tuple[str, str, Secret]]:
        """Yield every secret with its role and name."""
        for role, by_name in self.by_role.items():
            for name, secret in by_name.items():
                yield role, name, secret

    def get(self, role: str, name: str) -> Secret | None:
        """Return the secret that was set in exactly this role."""
        return self.by_role.get(role, {}).get(name)

    def find(self, role: str, name: str) -> tuple[str, Secret] | None:
        """Return the secret that a task of the role gets, with the role in which it was set."""
        for scope in scopes_of(role):
            if secret := self.get(scope, name):
                return scope, secret
        return None

    def count_by_key(self) -> dict[str, int]:
        """Return the number of secrets that each key encrypts."""
        return Counter(secret.key_id for _, _, secret in self.entries())


def scopes_of(role: str) -> Iterator[str]:
    """Yield the roles whose secrets a task of this role can use, nearest first."""
    while role:
        yield role
        role = role.rpartition("/")[0]
    yield ALL_ROLES
