"""The earlier versions of services, for rollbacks."""

from collections.abc import Iterator

import msgspec

from schedulers.sdk import Store
from schedulers.services.records import Service

VERSIONS_MAX = 20  # earlier versions of one service
DELETED_MAX = 200  # deleted services whose versions are kept, so that their group can roll back


class History:
    """Each replaced version has its own record, which is decoded only when it is asked for."""

    def __init__(self, store: Store) -> None:
        # The key is "ID VERSION". An empty value records that the service was deleted then.
        self._records = store.table("services.history", bytes)
        self._versions: dict[str, list[str]] = {}  # oldest first
        for key in sorted(self._records):
            service_id, version = key.split(" ")
            self._versions.setdefault(service_id, []).append(version)
        latest = sorted((versions[-1], each) for each, versions in self._versions.items())
        self._deleted = {each: None for at, each in latest if not self._records[f"{each} {at}"]}

    def versions(self, service_id: str) -> list[str]:
        """Return a service's replaced versions and the times of its deletions, oldest first."""
        return list(self._versions.get(service_id, ()))

    def get(self, service_id: str, version: str) -> Service | None:
        """Return a replaced version, or None if it is unknown or a deletion."""
        content = self._records.get(f"{service_id} {version}")
        return msgspec.msgpack.decode(content, type=Service) if content else None

    def deleted(self) -> Iterator[str]:
        """Yield the ids of the deleted services that are still on record."""
        return iter(self._deleted)

    def record(
        self, service_id: str, version: str, old: Service | None, new: Service | None
    ) -> None:
        """Note that `new` replaced `old` at `version`."""
        self._deleted.pop(service_id, None)
        if old is not None:
            self._append(service_id, old.version, msgspec.msgpack.encode(old))
        if new is None and service_id in self._versions:
            if old is not None:
                self._append(service_id, version, b"")
            self._deleted[service_id] = None
        if len(self._deleted) > DELETED_MAX:
            oldest = next(iter(self._deleted))
            del self._deleted[oldest]
            for each in self._versions.pop(oldest):
                del self._records[f"{oldest} {each}"]

    def _append(self, service_id: str, version: str, content: bytes) -> None:
        versions = self._versions.setdefault(service_id, [])
        versions.append(version)
        self._records[f"{service_id} {version}"] = content
        if len(versions) > VERSIONS_MAX:
            del self._records[f"{service_id} {versions.pop(0)}"]
