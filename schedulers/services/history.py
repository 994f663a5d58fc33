"""The earlier versions of services, for rollbacks."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping

import msgspec

from schedulers.sdk import Store
from schedulers.services.records import Service
from schedulers.services.roles import Roles

VERSIONS_MAX = 20  # earlier versions of one service
DELETED_MAX = 200  # deleted services of one role whose versions are kept, for a group's rollback


class _Definition(msgspec.Struct):
    role: str | None = None


class _Summary(msgspec.Struct):
    """The fields of a `Service` that a takeover reads. Decoding all fields would delay it."""

    configured: str
    app: _Definition | None = None
    pod: _Definition | None = None


class History:
    """Each replaced version has its own record, which is decoded only when it is asked for.

    The previous configuration of an existing service is always kept, so that a rollback finds it.
    All other records are spare: `trim` deletes them when their role needs the room.
    """

    def __init__(self, store: Store, roles: Roles, services: Mapping[str, Service]) -> None:
        self._roles = roles
        self._record_roles: dict[str, str] = {}
        # The key is "ID VERSION". An empty value records that the service was deleted then.
        self._records = store.table(
            "services.history",
            bytes,
            is_checked=False,
            role_of=lambda key, _: self._record_roles[key],
        )
        self._versions: dict[str, list[str]] = {}  # oldest first
        self._previous: dict[str, str] = {}  # the version of each previous configuration
        self._spare: defaultdict[str, dict[str, int]] = defaultdict(dict)  # sizes by role and key
        self._spare_bytes: Counter[str] = Counter()
        self._deleted: defaultdict[str, dict[str, None]] = defaultdict(dict)  # ids by role
        self._load(services)

    def versions(self, service_id: str) -> list[str]:
        """Return a service's replaced versions and the times of its deletions, oldest first."""
        return list(self._versions.get(service_id, ()))

    def get(self, service_id: str, version: str) -> Service | None:
        """Return a replaced version, or None if it is unknown or a deletion."""
        content = self._records.get(f"{service_id} {version}")
        return msgspec.msgpack.decode(content, type=Service) if content else None

    def deleted(self) -> Iterator[str]:
        """Yield the ids of the deleted services that are still on record."""
        return (each for listed in self._deleted.values() for each in listed)

    def record(
        self, service_id: str, version: str, old: Service | None, new: Service | None
    ) -> None:
        """Note that `new` replaced `old` at `version`."""
        if old is None:
            for listed in self._deleted.values() if new is not None else ():
                listed.pop(service_id, None)
            return
        role = self._roles.of(old.definition)
        self._append(service_id, old.version, role, msgspec.msgpack.encode(old))
        if new is None:
            self._protect(service_id, None)
            self._append(service_id, version, role, b"")
            deleted = self._deleted[role]
            deleted[service_id] = None
            if len(deleted) > DELETED_MAX:
                self._forget(next(iter(deleted)))
        elif new.configured != old.configured:
            self._protect(service_id, old.version)
        if len(versions := self._versions[service_id]) > VERSIONS_MAX:
            is_kept = versions[0] == self._previous.get(service_id)
            self._drop(service_id, versions[1 if is_kept else 0])

    def spare_bytes(self, role: str) -> int:
        """Return the bytes that `trim` can free."""
        return self._spare_bytes[role]

    def roles(self) -> list[str]:
        """Return the roles that have spare records."""
        return [role for role, spare in self._spare.items() if spare]

    def trim(self, role: str, wanted_bytes: int) -> None:
        """Delete a role's oldest spare records until these bytes are free."""
        spare, kept_bytes = self._spare[role], self._spare_bytes[role] - wanted_bytes
        while spare and self._spare_bytes[role] > kept_bytes:
            service_id, version = next(iter(spare)).split(" ")
            # A gap would make an earlier version look as if it had lasted longer.
            for each in self.versions(service_id):
                if each <= version and each != self._previous.get(service_id):
                    self._drop(service_id, each)
            left = self._versions.get(service_id, ())
            if len(left) == 1 and not self._records[f"{service_id} {left[0]}"]:
                self._drop(service_id, left[0])

    def _load(self, services: Mapping[str, Service]) -> None:
        decode = msgspec.msgpack.Decoder(_Summary).decode
        last_roles: dict[str, str] = {}
        for version, service_id in sorted(key.split(" ")[::-1] for key in self._records):
            content = self._records[f"{service_id} {version}"]
            if content:
                summary = decode(content)
                named = (summary.app or summary.pod or _Definition()).role
                last_roles[service_id] = self._roles.resolve(named)
            role = last_roles.get(service_id, self._roles.implicit)
            self._record_roles[f"{service_id} {version}"] = role
            self._index(service_id, version)
            if (current := services.get(service_id)) is None:
                for listed in self._deleted.values():
                    listed.pop(service_id, None)
                self._deleted[role][service_id] = None
            elif content and current.created <= summary.configured < current.configured:
                self._protect(service_id, version)

    def _append(self, service_id: str, version: str, role: str, content: bytes) -> None:
        self._record_roles[f"{service_id} {version}"] = role
        self._records[f"{service_id} {version}"] = content
        self._index(service_id, version)

    def _index(self, service_id: str, version: str) -> None:
        self._versions.setdefault(service_id, []).append(version)
        self._set_spare(f"{service_id} {version}", is_spare=True)

    def _protect(self, service_id: str, version: str | None) -> None:
        if earlier := self._previous.pop(service_id, None):
            self._set_spare(f"{service_id} {earlier}", is_spare=True)
        if version is not None:
            self._previous[service_id] = version
            self._set_spare(f"{service_id} {version}", is_spare=False)

    def _set_spare(self, key: str, *, is_spare: bool) -> None:
        role = self._record_roles[key]
        self._spare_bytes[role] -= self._spare[role].pop(key, 0)
        if is_spare:
            self._spare[role][key] = len(key) + len(self._records[key])
            self._spare_bytes[role] += self._spare[role][key]

    def _forget(self, service_id: str) -> None:
        for version in self.versions(service_id):
            self._drop(service_id, version)

    def _drop(self, service_id: str, version: str) -> None:
        key, versions = f"{service_id} {version}", self._versions[service_id]
        self._set_spare(key, is_spare=False)
        del self._records[key], self._record_roles[key]
        versions.remove(version)
        if not versions:
            del self._versions[service_id]
            for listed in self._deleted.values():
                listed.pop(service_id, None)
