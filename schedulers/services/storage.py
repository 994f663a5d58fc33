"""Ask for room in the store before a change, and trim the history to make that room."""

from collections import Counter
from collections.abc import Mapping

from schedulers.sdk import InstanceSpec, StoreFullError, Term, stored_size
from schedulers.sdk.room import INSTANCE_BYTES
from schedulers.services.catalog import Catalog
from schedulers.services.change import is_scaled_down, scaled
from schedulers.services.deployments import Deployments
from schedulers.services.limits import new_groups
from schedulers.services.planning import Plan
from schedulers.services.records import Service

HISTORY_BYTES_MAX = 16 << 20  # of one role's spare versions, which every takeover has to read
SERVICE_BYTES = 2048  # a service's replica set, its action in a deployment and its last failure
GROUP_BYTES = 256
VARIABLES_BYTES = 1024  # Marathon's variables in each task of a spec, without those of the labels
PORT_BYTES = 40


def instance_bytes(spec: InstanceSpec) -> int:
    """Estimate the stored size of one launched instance."""
    return len(spec.tasks) * INSTANCE_BYTES + len(spec.ports) * PORT_BYTES


class Storage:
    """Deleting, scaling down and rolling back need no room. Every other change does."""

    def __init__(self, term: Term, catalog: Catalog, deployments: Deployments) -> None:
        self._store, self._now = term.store, term.now
        self._catalog, self._deployments = catalog, deployments
        # The bytes by role that each running deployment may still add. A takeover forgets them.
        self._promised: dict[str, Counter[str]] = {}

    def require_for_plan(self, plan: Plan, *, is_dry: bool = False) -> None:
        """Make room for a plan. Raises: StoreFullError, in which case nothing is trimmed."""
        try:
            self.require(self._growth(plan), is_dry=is_dry)
        except StoreFullError:
            if any(plan.groups.values()) or not all(map(self._is_return, plan.services.values())):
                raise
            self._store.require_room({})  # This lets the change use the store's reserve.

    def require(self, added_bytes: Mapping[str, int], *, is_dry: bool = False) -> None:
        """Make room for these bytes by role. Raises: StoreFullError."""
        promised = sum(self._promised.values(), Counter[str]())
        needed = {role: size + promised[role] for role, size in added_bytes.items() if size > 0}
        history, ended, now = self._catalog.history, self._deployments.ended, self._now()
        free_bytes = self._store.free_bytes
        if any(size > free_bytes(role) for role, size in needed.items()):
            self._store.reclaim()  # Unused specs go before any history does.
        short = {role: size for role, size in needed.items() if size > free_bytes(role)}
        for role, size in short.items():
            needed[role] = size - history.spare_bytes(role) - ended.spare_bytes(role, now)
        self._store.require_room(needed)
        for role, size in () if is_dry else short.items():
            history.trim(role, size - free_bytes(role))
            ended.trim(role, size - free_bytes(role), now)

    def promise(self, deployment_id: str, plan: Plan, before: Mapping[str, Service | None]) -> None:
        """Keep the room for the instances and the later steps of a deployment that has started."""
        if deployment_id not in self._deployments.running or not plan.steps:
            return
        promised = self._promised[deployment_id] = Counter()
        started = {each.service_id for each in plan.steps[0]}
        for service_id, new in plan.services.items():
            if new is not None:
                size = self._added_instances_bytes(plan, before[service_id], new)
                size += 0 if service_id in started else _spec_bytes(plan, new)
                promised[self._catalog.role_of(new)] += size

    def release(self, deployment_id: str) -> None:
        """Forget the promise to a deployment that has ended."""
        self._promised.pop(deployment_id, None)

    def trim(self) -> None:
        """Trim each role's spare versions until they leave as much room as they take."""
        history = self._catalog.history
        if any(history.spare_bytes(e) > self._store.free_bytes(e) for e in history.roles()):
            self._store.reclaim()  # Otherwise the time of the last sweep decides what is kept.
        for role in history.roles():
            spare = history.spare_bytes(role)
            allowed = min(HISTORY_BYTES_MAX, (spare + self._store.free_bytes(role)) // 2)
            history.trim(role, spare - allowed)
        self._catalog.drop_empty_groups()

    def _growth(self, plan: Plan) -> Counter[str]:
        catalog, growth = self._catalog, Counter[str]()
        for service_id, new in plan.services.items():
            old = catalog.services.get(service_id)
            if new is None or (old and is_scaled_down(old.definition, new.definition)):
                continue
            # The old record moves to the history, and the running deployment holds a copy of it.
            size = stored_size(new) + (stored_size(old) if old else SERVICE_BYTES)
            if old is None or new.configured != old.configured:
                size += _spec_bytes(plan, new)
            growth[catalog.role_of(new)] += size + self._added_instances_bytes(plan, old, new)
        for role in new_groups(catalog, plan.services, plan.groups).values():
            growth[role] += GROUP_BYTES
        for group in filter(None, plan.groups.values()):
            growth[catalog.roles.resolve(group.role)] += sum(map(len, group.dependencies))
        return growth

    def _added_instances_bytes(self, plan: Plan, old: Service | None, new: Service) -> int:
        blueprint, count = plan.blueprints[new.id], new.definition.instances
        if old is not None:
            is_replaced = new.revision != old.revision
            count += round(count * blueprint.policy.max_surge) if is_replaced else 0
            count -= old.definition.instances
        return max(0, count) * instance_bytes(blueprint.spec)

    def _is_return(self, new: Service | None) -> bool:
        """Return whether a record deletes, scales down or rolls back without adding instances."""
        if new is None:
            return True
        old, history = self._catalog.services.get(new.id), self._catalog.history
        if old is None or new.definition.instances > old.definition.instances:
            return False
        if scaled(old.definition, new.definition.instances) == new.definition:
            return new.configured == old.configured  # A restart is no return.
        earlier = filter(
            None, (history.get(new.id, each) for each in history.versions(new.id)[::-1])
        )
        return any(
            scaled(each.definition, new.definition.instances) == new.definition for each in earlier
        )


def _spec_bytes(plan: Plan, service: Service) -> int:
    spec = plan.blueprints[service.id].spec
    variables = VARIABLES_BYTES + 2 * stored_size(service.definition.labels)
    return stored_size(spec) + len(spec.tasks) * variables
