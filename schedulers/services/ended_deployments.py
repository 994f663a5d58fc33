"""The outcomes of the latest deployments."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping

from schedulers.sdk import Store, stored_size
from schedulers.services.records import Deployment

# Both limits hold for each role, so that a busy role does not displace the records of another.
ENDED_MAX = 1000
ENDED_BYTES_MAX = 1 << 20
RECENT_S = 60.0  # Clients may still be waiting for an outcome of this age.


class EndedDeployments(Mapping[str, Deployment]):
    """The ended deployments by id, oldest first."""

    def __init__(self, store: Store, implicit_role: str) -> None:
        self._implicit_role = implicit_role
        self._records = store.table(
            "services.ended_deployments", Deployment, role_of=lambda _, each: self.role_of(each)
        )
        self._sizes: defaultdict[str, dict[str, int]] = defaultdict(dict)  # by role and id
        self._bytes: Counter[str] = Counter()
        for each in self._records.values():
            self._index(each)

    def __getitem__(self, deployment_id: str) -> Deployment:
        return self._records[deployment_id]

    def __iter__(self) -> Iterator[str]:
        return iter(self._records)

    def __len__(self) -> int:
        return len(self._records)

    def role_of(self, deployment: Deployment) -> str:
        """Return the role against whose room a running or ended deployment counts."""
        return deployment.roles[0] if deployment.roles else self._implicit_role

    def add(self, deployment: Deployment) -> None:
        """Store an ended deployment, and forget the oldest ones beyond the limits."""
        self._records[deployment.id] = deployment
        self._index(deployment)
        role = self.role_of(deployment)
        sizes = self._sizes[role]
        while len(sizes) > ENDED_MAX or (self._bytes[role] > ENDED_BYTES_MAX and len(sizes) > 1):
            self._forget(role, next(iter(sizes)))

    def spare_bytes(self, role: str, now: float) -> int:
        """Return the bytes that `trim` can free."""
        return sum(self._sizes[role][each] for each in self._spare(role, now))

    def trim(self, role: str, wanted_bytes: int, now: float) -> None:
        """Forget a role's oldest deployments until these bytes are free."""
        for each in self._spare(role, now) if wanted_bytes > 0 else ():
            wanted_bytes -= self._forget(role, each)
            if wanted_bytes <= 0:
                return

    def _spare(self, role: str, now: float) -> list[str]:
        return [each for each in self._sizes[role] if self[each].ended_at < now - RECENT_S]

    def _index(self, deployment: Deployment) -> None:
        role, size = self.role_of(deployment), len(deployment.id) + stored_size(deployment)
        self._sizes[role][deployment.id] = size
        self._bytes[role] += size

    def _forget(self, role: str, deployment_id: str) -> int:
        del self._records[deployment_id]
        size = self._sizes[role].pop(deployment_id)
        self._bytes[role] -= size
        return size
