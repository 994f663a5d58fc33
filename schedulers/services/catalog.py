"""The current definitions of all services and groups, with one stored record for each."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping

from msgspec.structs import replace

from schedulers.sdk import Store
from schedulers.services.claims import Claims, service_claims
from schedulers.services.definitions import ids
from schedulers.services.history import History
from schedulers.services.records import Group, Service, seconds_of, timestamp
from schedulers.services.roles import Roles

# A group outlives its members, as in Marathon. Of the empty groups that were never defined, only
# this many stay for each role, because ids such as /review/123/web would add groups for ever.
EMPTY_GROUPS_MAX = 500


class Catalog:
    """The target state. A deployment changes it at its start, and then makes the cluster match."""

    def __init__(self, store: Store, roles: Roles) -> None:
        self.on_change: Callable[[str], None] = lambda service_id: None
        self.roles = roles
        self.claims = Claims(store)  # The scheduler loads them, together with the stateful sets'.
        # The next three fields count by role.
        self.instance_counts: Counter[str] = Counter()
        self.service_counts: Counter[str] = Counter()
        self.group_counts: Counter[str] = Counter()
        self._services = store.table(
            "services.current", Service, role_of=lambda _, each: self.role_of(each)
        )
        self._groups = store.table(
            "services.groups",
            Group,
            is_checked=False,
            role_of=lambda _, each: roles.resolve(each.role),
        )
        self._clock = store.table("services.clock", int)
        self.history = History(store, roles, self._services)
        self._children: dict[str, dict[str, None]] = {}
        self._empty: defaultdict[str, dict[str, None]] = defaultdict(dict)  # implied groups by role
        self._groups.setdefault(ids.ROOT, Group(timestamp(0)))
        for group_id, group in self._groups.items():
            self.group_counts[roles.resolve(group.role)] += 1
            self._link(group_id)
        for service in self._services.values():
            self._link(service.id)
            self._count(service, 1)
        for group_id in sorted(self._groups, key=lambda each: self._groups[each].version):
            self._note_if_empty(group_id)

    @property
    def services(self) -> Mapping[str, Service]:
        """The apps and pods by id."""
        return self._services

    @property
    def groups(self) -> Mapping[str, Group]:
        """The groups by id, including the root and the groups that only an id implies."""
        return self._groups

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
            self._count(old, -1)
        if service is not None:
            self._services[service_id] = service
            self._count(service, 1)
            self._link(service_id)
            self.claims.put(service_id, self.role_of(service), service_claims(service.definition))
        elif old is not None:
            del self._services[service_id]
            self._unlink(service_id)
            self.claims.put(service_id, "", ())
        self.history.record(service_id, version, old, service)
        self._touch(service_id, version, self.role_of(service) if service else None)
        self.on_change(service_id)

    def put_group(self, group_id: str, group: Group | None, version: str) -> None:
        """Store a group, or delete it if `group` is None. The root and groups with members stay."""
        old = self._groups.get(group_id)
        if group is None and old and (group_id == ids.ROOT or self._children.get(group_id)):
            group = replace(old, dependencies=())
        self._set_group(group_id, group and replace(group, version=version))
        self._touch(group_id, version, self.roles.resolve(group.role) if group else None)

    def drop_empty_groups(self) -> None:
        """Delete the oldest empty groups beyond the limit that only an id has created."""
        for empty in list(self._empty.values()):
            while len(empty) > EMPTY_GROUPS_MAX:
                self._set_group(next(iter(empty)), None)

    def _touch(self, member_id: str, version: str, role: str | None) -> None:
        """Give the groups above a member its version. With a role, create the missing ones."""
        self._clock["ms"] = max(self._clock.get("ms", 0), round(seconds_of(version) * 1000))
        for group_id in ids.ancestors(member_id):
            if (group := self._groups.get(group_id)) is not None:
                if group.version != version:
                    self._groups[group_id] = replace(group, version=version)
            elif role is not None:
                self._set_group(group_id, Group(version, role=role, is_implied=True))

    def _set_group(self, group_id: str, group: Group | None) -> None:
        if (old := self._groups.get(group_id)) is not None:
            self.group_counts[self.roles.resolve(old.role)] -= 1
            self._empty[self.roles.resolve(old.role)].pop(group_id, None)
        if group is not None:
            self._groups[group_id] = group
            self.group_counts[self.roles.resolve(group.role)] += 1
            self._link(group_id)
            self._note_if_empty(group_id)
        elif old is not None:
            del self._groups[group_id]
            self._children.pop(group_id, None)
            self._unlink(group_id)

    def _link(self, member_id: str) -> None:
        if member_id != ids.ROOT:
            parent_id = ids.parent(member_id)
            self._children.setdefault(parent_id, {})[member_id] = None
            if (parent := self._groups.get(parent_id)) is not None:
                self._empty[self.roles.resolve(parent.role)].pop(parent_id, None)

    def _unlink(self, member_id: str) -> None:
        """One change may replace a service with a group of the same id, or the reverse."""
        if member_id not in self._groups and member_id not in self._services:
            del self._children[ids.parent(member_id)][member_id]
            self._note_if_empty(ids.parent(member_id))

    def _note_if_empty(self, group_id: str) -> None:
        group = self._groups.get(group_id)
        if group is not None and group.is_implied and not self._children.get(group_id):
            self._empty[self.roles.resolve(group.role)][group_id] = None

    def _count(self, service: Service, sign: int) -> None:
        self.service_counts[self.role_of(service)] += sign
        self.instance_counts[self.role_of(service)] += sign * service.definition.instances
