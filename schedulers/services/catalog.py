"""The current definitions of all services and groups, with one stored record for each."""

from collections.abc import Callable, Iterator, Mapping

from schedulers.sdk import Store
from schedulers.services.definitions import ids
from schedulers.services.history import History
from schedulers.services.records import Group, Service, seconds_of, timestamp
from schedulers.services.roles import Roles


class Catalog:
    """The target state. A deployment changes it at its start, and then makes the cluster match."""

    def __init__(self, store: Store, roles: Roles) -> None:
        self.roles = roles
        self.on_change: Callable[[str], None] = lambda service_id: None
        self.history = History(store)
        self.instance_count = 0  # the sum over all services
        self._services = store.table("services.current", Service)
        self._groups = store.table("services.groups", Group)
        self._clock = store.table("services.clock", int)
        self._children: dict[str, dict[str, None]] = {}
        self._port_owners: dict[int, set[str]] = {}
        self._groups.setdefault(ids.ROOT, Group(timestamp(0)))
        for group_id in self._groups:
            self._link(group_id)
        for service in self._services.values():
            self._index(service)

    @property
    def services(self) -> Mapping[str, Service]:
        """The apps and pods by id."""
        return self._services

    @property
    def groups(self) -> Mapping[str, Group]:
        """The groups by id, including the root and the groups that only an id implies."""
        return self._groups

    @property
    def port_owners(self) -> Mapping[int, set[str]]:
        """The apps that have each service port."""
        return self._port_owners

    def role_of(self, service: Service) -> str:
        """Return the role of a present or an earlier version of a service."""
        return self.roles.of(service.definition)

    def children(self, group_id: str) -> list[str]:
        """Return the ids of a group's direct members."""
        return list(self._children.get(group_id, ()))

    def below(self, group_id: str) -> Iterator[str]:
        """Yield the ids of all services and groups inside a group."""
        for child in self._children.get(group_id, ()):
            yield child
            yield from self.below(child)

    def next_version(self, now: float) -> str:
        """Return a version that is later than all earlier ones, even if the clock went back."""
        return timestamp(max(round(now * 1000), self._clock.get("ms", 0) + 1) / 1000)

    def put_service(self, service_id: str, service: Service | None, version: str) -> None:
        """Store a service, or delete it if `service` is None."""
        if (old := self._services.get(service_id)) is not None:
            self._unindex(old)
        if service is None:
            self._services.pop(service_id, None)
        else:
            self._services[service_id] = service
            self._index(service)
        self.history.record(service_id, version, old, service)
        self._touch(service_id, version, creates=service is not None)
        self.on_change(service_id)

    def put_group(self, group_id: str, group: Group | None, version: str) -> None:
        """Store a group, or delete it if `group` is None. The root and groups with members stay."""
        if group is None and (group_id == ids.ROOT or self._children.get(group_id)):
            group = Group(version)
        if group is not None:
            self._groups[group_id] = Group(version, group.dependencies)
            self._link(group_id)
        elif self._groups.pop(group_id, None) is not None:
            self._children.pop(group_id, None)
            if group_id not in self._services:
                del self._children[ids.parent(group_id)][group_id]
        self._touch(group_id, version, creates=group is not None)

    def _touch(self, member_id: str, version: str, *, creates: bool) -> None:
        """Give the groups above a member its version, and create them if asked to."""
        self._clock["ms"] = max(self._clock.get("ms", 0), round(seconds_of(version) * 1000))
        for group_id in ids.ancestors(member_id):
            group = self._groups.get(group_id)
            if group is not None or creates:
                self._groups[group_id] = Group(version, group.dependencies if group else ())
                self._link(group_id)

    def _link(self, member_id: str) -> None:
        if member_id != ids.ROOT:
            self._children.setdefault(ids.parent(member_id), {})[member_id] = None

    def _index(self, service: Service) -> None:
        self._link(service.id)
        self.instance_count += service.definition.instances
        for port in service.app.service_ports if service.app else ():
            self._port_owners.setdefault(port, set()).add(service.id)

    def _unindex(self, service: Service) -> None:
        if service.id not in self._groups:
            del self._children[ids.parent(service.id)][service.id]
        self.instance_count -= service.definition.instances
        for port in set(service.app.service_ports if service.app else ()):
            self._port_owners[port].discard(service.id)
            if not self._port_owners[port]:
                del self._port_owners[port]
