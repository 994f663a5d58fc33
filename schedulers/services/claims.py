"""The owners of service ports and DNS names."""

from collections.abc import Callable, Collection, Iterable

from schedulers.sdk import Store
from schedulers.services.definitions import ids
from schedulers.services.definitions.app import App
from schedulers.services.definitions.pod import Pod
from schedulers.services.effort import count_ports
from schedulers.services.errors import Invalid


def port_claim(port: int) -> str:
    """Return the claim to a service port."""
    return f"service port {port}"


def name_claim(service_id: str) -> str:
    """Return the claim to the DNS name of a service, a stateful set or a member."""
    return f"DNS name {ids.dns_name(service_id)}"


def name_claims(definition: App | Pod) -> list[str]:
    """Return the claim to a definition's DNS name. Without a port it has no DNS records."""
    return [name_claim(definition.id)] if count_ports(definition) else []


def service_claims(definition: App | Pod) -> list[str]:
    """Return the claims of an app or a pod."""
    ports = definition.service_ports if isinstance(definition, App) else ()
    return [*name_claims(definition), *(port_claim(each) for each in ports if each)]


class Claims:
    """The workloads that claim each port and name. The first claimant is the owner.

    Requests for a taken claim are refused. Several claimants remain possible through host ports,
    rollbacks and the records of earlier releases, and only the owner is then published.
    """

    def __init__(self, store: Store) -> None:
        self.on_change: Callable[[str], None] = lambda workload_id: None  # It became an owner.
        self._claimants: dict[str, dict[str, None]] = {}
        self._held: dict[str, frozenset[str]] = {}
        self._roles: dict[str, str] = {}
        # Only a contested claim has a row, which keeps its owner through a takeover.
        self._owners = store.table(
            "services.owners", str, role_of=lambda _, owner: self._roles.get(owner, "")
        )

    def load(self, workloads: Iterable[tuple[str, str, Collection[str]]]) -> None:
        """Index the id, the role and the claims of each stored workload, oldest first."""
        stored = dict(self._owners)
        for workload_id, role, claims in workloads:
            self._held[workload_id], self._roles[workload_id] = frozenset(claims), role
            for claim in claims:
                self._claimants.setdefault(claim, {})[workload_id] = None
        for claim, owner in stored.items():
            if owner in self.claimants(claim):
                self._claimants[claim] = {owner: None} | self._claimants[claim]
        for claim in [*stored, *(key for key, all_ in self._claimants.items() if len(all_) > 1)]:
            self._store_owner(claim)

    def put(self, workload_id: str, role: str, claims: Collection[str]) -> None:
        """Replace the claims of a workload."""
        old, new = self._held.pop(workload_id, frozenset()), frozenset(claims)
        self._roles.pop(workload_id, None)
        if new:
            self._held[workload_id], self._roles[workload_id] = new, role
        for claim in sorted(old ^ new):
            owner, claimants = self.owner(claim), self._claimants.setdefault(claim, {})
            if claim in new:
                claimants[workload_id] = None
            else:
                del claimants[workload_id]
            if not claimants:
                del self._claimants[claim]
            elif owner == workload_id:
                self.on_change(self.owner(claim))
            self._store_owner(claim)

    def claimants(self, claim: str) -> Collection[str]:
        """Return the workloads with this claim, the owner first."""
        return self._claimants.get(claim, {}).keys()

    def owner(self, claim: str) -> str:
        """Return the owner of a claim, or "" if it is free."""
        return next(iter(self.claimants(claim)), "")

    def describe(self, claim: str, owner: str, role: str) -> str:
        """Say that a claim is taken. The id of another role's workload stays hidden."""
        is_own = self._roles.get(owner, role) == role
        return f"the {claim} belongs to {owner if is_own else 'a workload of another role'}"

    def conflict(self, claim: str, workload_id: str) -> str:
        """Return why a workload is not published under one of its claims, or "" if it is."""
        if (owner := self.owner(claim)) in ("", workload_id):
            return ""
        return self.describe(claim, owner, self._roles.get(workload_id, ""))

    def _store_owner(self, claim: str) -> None:
        if len(self.claimants(claim)) < 2:
            self._owners.pop(claim, None)
        elif self._owners.get(claim) != self.owner(claim):
            self._owners[claim] = self.owner(claim)


class NameCheck:
    """Checks the DNS names of the workloads in one request."""

    def __init__(self, claims: Claims, deleted: Collection[str] = ()) -> None:
        self._claims, self._deleted = claims, deleted
        self._requested: dict[str, str] = {}

    def require_free(self, workload_id: str, role: str, names: Iterable[str]) -> None:
        """Raises: Invalid if the workload would newly claim the name of another."""
        for name in names:
            stored = self._claims.claimants(name)
            if workload_id in stored:
                continue
            first = self._requested.setdefault(name, workload_id)
            owner = next((each for each in stored if each not in self._deleted), first)
            if owner != workload_id:
                reason = self._claims.describe(name, owner, role)
                raise Invalid("/id", f"{reason}; choose another id")
