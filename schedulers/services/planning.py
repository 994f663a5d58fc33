"""Validate a change and turn it into the steps of a deployment. Nothing here changes any state."""

import dataclasses
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from msgspec.structs import replace

from schedulers.sdk import ReplicaSets
from schedulers.services.catalog import Catalog
from schedulers.services.change import Change, is_scaled_down, scaled
from schedulers.services.claims import NameCheck, name_claims
from schedulers.services.definitions import ids
from schedulers.services.definitions.app import App
from schedulers.services.definitions.pod import Pod
from schedulers.services.dependencies import DependencyGraph
from schedulers.services.effort import check_effort, count_ports
from schedulers.services.errors import Conflict, Invalid, located
from schedulers.services.limits import check_published_labels, check_totals
from schedulers.services.records import Action, ActionKind, Group, Service
from schedulers.services.service_ports import ServicePorts
from schedulers.services.translation.app import translate_app
from schedulers.services.translation.blueprint import Blueprint
from schedulers.services.translation.labels import read_extensions
from schedulers.services.translation.launch_rules import check_spec, check_tasks
from schedulers.services.translation.pod import translate_pod


@dataclass(slots=True)
class Plan:
    """The records to store, and the order in which their services are deployed."""

    version: str
    services: dict[str, Service | None] = field(default_factory=dict)  # only those that change
    groups: dict[str, Group | None] = field(default_factory=dict)
    blueprints: dict[str, Blueprint] = field(default_factory=dict)  # empty for a rollback
    steps: tuple[tuple[Action, ...], ...] = ()
    warnings: list[str] = field(default_factory=list)
    has_deadline: bool = False  # Services without a deadline label get the default deadline.
    skips_canaries: bool = False  # It returns to an earlier version.

    @property
    def rolls_back(self) -> bool:
        """Whether all services allow a rollback after a failure."""
        present = filter(None, self.services.values())
        return all(read_extensions(each.definition.labels).rollback for each in present)


def translate(definition: App | Pod, implicit_role: str) -> Blueprint:
    """Return the blueprint of an app or a pod. Raises: Invalid."""
    if isinstance(definition, App):
        return translate_app(definition, implicit_role)
    return translate_pod(definition, implicit_role)


class Planner:
    """Plans against the catalog and the replica sets."""

    def __init__(self, catalog: Catalog, sets: ReplicaSets) -> None:
        self._catalog, self._sets, self._roles = catalog, sets, catalog.roles
        self._starting: Plan | None = None

    @contextmanager
    def starting(self, plan: Plan) -> Iterator[None]:
        """Let `blueprint_of` reuse the translations of a plan while its deployment starts."""
        self._starting = plan
        try:
            yield
        finally:
            self._starting = None

    def blueprint_of(self, service: Service) -> Blueprint:
        """Return the blueprint with which to apply a stored service to its replica set."""
        if (plan := self._starting) and plan.services.get(service.id) is service:
            blueprint = plan.blueprints[service.id]
        else:
            blueprint = translate(service.definition, self._roles.implicit)
        current = self._sets.get(service.id)
        running = self._sets.spec_of(service.id) if current and not current.is_removed else None
        if running is not None and running.volumes != blueprint.spec.volumes:
            running = None  # It belongs to a deleted service, and is about to be removed.
        return dataclasses.replace(blueprint, spec=self._roles.for_sdk(blueprint.spec, running))

    def plan(self, change: Change, version: str) -> Plan:
        """Return the plan for a requested change. Raises: Invalid, Conflict."""
        catalog, plan = self._catalog, Plan(version)
        check_effort(catalog.services, change.services, len(change.groups))
        graph = DependencyGraph(catalog, change)
        _check_ids(change, graph)
        ports = ServicePorts(catalog, change)
        deleted = {each for each, given in change.services.items() if given is None}
        names = NameCheck(catalog.claims, deleted)
        for service_id, given in change.services.items():
            old = catalog.services.get(service_id)
            if given is None:
                if old is not None:
                    plan.services[service_id] = None
                continue
            with located(change.paths.get(service_id, ""), service_id):
                in_role = self._roles.assign(given, old.definition if old else None)
                definition = ports.assign(in_role) if isinstance(in_role, App) else in_role
                names.require_free(service_id, self._roles.of(definition), name_claims(definition))
                self._add(plan, old, definition, is_restart=service_id in change.restarts)
        for group_id, dependencies in change.groups.items():
            stored = catalog.groups.get(group_id)
            if dependencies != (stored.dependencies if stored else None):
                # Dependencies can be large, so they count against the role that sets them.
                role = change.role or self._roles.current[0]
                plan.groups[group_id] = (
                    None if dependencies is None else Group(version, dependencies, role)
                )
        check_totals(catalog, plan.services, plan.groups)
        plan.steps = self._steps(plan, graph.layers(_deployed(plan)))
        plan.warnings = graph.warnings() + ports.warnings
        return plan

    def plan_return(
        self, services: dict[str, Service | None], groups: dict[str, Group | None], version: str
    ) -> Plan:
        """Return the plan that restores earlier records. Their surviving instances keep running."""
        restored = {
            service_id: service and replace(service, version=version, configured=version)
            for service_id, service in services.items()
            if service is not None or service_id in self._catalog.services
        }
        plan = Plan(version, restored, groups)
        change = Change(
            {each: service.definition if service else None for each, service in restored.items()},
            {each: group.dependencies if group else None for each, group in groups.items()},
        )
        try:
            layers = DependencyGraph(self._catalog, change).layers(_deployed(plan))
        except Invalid:  # Changes since then made a cycle, which must not prevent a rollback.
            layers = [sorted(_deployed(plan))]
        plan.steps = self._steps(plan, layers)
        return plan

    def _add(
        self, plan: Plan, old: Service | None, definition: App | Pod, *, is_restart: bool
    ) -> None:
        """Add a service to the plan, unless its definition is deployed already."""
        is_same = old is not None and old.definition == definition
        if is_same and not is_restart and not self._is_interrupted(definition.id):
            return
        blueprint = plan.blueprints[definition.id] = translate(definition, self._roles.implicit)
        if is_restart or old is None or not is_scaled_down(old.definition, definition):
            self._roles.require_current(self._roles.of(definition))
        if (
            old is None
            or old.definition.labels != definition.labels
            or count_ports(definition) > count_ports(old.definition)
        ):
            check_published_labels(definition)
        check_spec(blueprint.spec)
        # A stored definition can still be scaled and restarted if the rules have become stricter.
        if old is None or scaled(old.definition, definition.instances) != definition:
            check_tasks(definition, blueprint.spec)
        new = self._next(old, definition, blueprint, plan.version, is_restart=is_restart)
        plan.services[definition.id] = new

    def _next(
        self,
        old: Service | None,
        definition: App | Pod,
        blueprint: Blueprint,
        version: str,
        *,
        is_restart: bool,
    ) -> Service:
        app, pod = (definition, None) if isinstance(definition, App) else (None, definition)
        if old is None:
            return Service(version, version, version, version, version, app, pod)
        if (old.app is None) != (app is None):
            kind = "an app" if old.app else "a pod"
            raise Conflict(f"{old.id} is {kind}; delete it first, or choose another id")
        kept = (
            translate(old.definition, self._roles.implicit).spec.volumes
            if old.definition.has_volumes
            else ()
        )
        if kept != blueprint.spec.volumes:
            reason = "persistent volumes cannot change; delete the service, or choose another id"
            raise Invalid("/container/volumes" if app else "/volumes", reason)
        if kept and self._roles.of(definition) != (role := self._catalog.role_of(old)):
            reason = f"its volumes are reserved for the role {role}; keep it, or choose another id"
            raise Invalid("/role", reason)
        is_scaling = not is_restart and scaled(old.definition, definition.instances) == definition
        same = (each for each in self._recent(old) if self._runs(each, blueprint))
        if is_scaling:
            revision = old.revision
        else:
            revision = version if is_restart else next((each.revision for each in same), version)
        configured = old.configured if is_scaling else version
        return Service(version, revision, old.created, version, configured, app, pod)

    def _recent(self, service: Service) -> Iterable[Service]:
        """Yield the service, and then its previous revision, whose instances may still run."""
        yield service
        history = self._catalog.history
        for version in reversed(history.versions(service.id)):
            earlier = history.get(service.id, version)
            if earlier is None or earlier.revision != service.revision:
                yield from filter(None, [earlier])
                return

    def _runs(self, service: Service, blueprint: Blueprint) -> bool:
        return translate(service.definition, self._roles.implicit).runs_same_tasks(blueprint)

    def _is_interrupted(self, service_id: str) -> bool:
        """Return whether the service's last update was given up."""
        replica_set = self._sets.get(service_id)
        return replica_set is not None and replica_set.state in ("paused", "failed")

    def _steps(self, plan: Plan, layers: list[list[str]]) -> tuple[tuple[Action, ...], ...]:
        """Stop first, to free resources; but delete volumes last, when no rollback can follow."""
        stopped = [self._catalog.services[each] for each, new in plan.services.items() if not new]
        first = [each.id for each in stopped if not each.definition.has_volumes]
        last = [each.id for each in stopped if each.definition.has_volumes]
        steps = filter(None, (sorted(first), *layers, sorted(last)))
        return tuple(
            tuple(self._action(each, plan.services[each]) for each in step) for step in steps
        )

    def _action(self, service_id: str, new: Service | None) -> Action:
        old = self._catalog.services.get(service_id)
        kind: ActionKind
        if new is None or old is None:
            kind = "start" if new else "stop"
        elif new.revision != old.revision or self._is_interrupted(service_id):
            kind = "restart"
        else:
            kind = "update" if _instances(new) == _instances(old) else "scale"
        return Action(kind, service_id, any(each.pod for each in (new, old) if each))


def _check_ids(change: Change, graph: DependencyGraph) -> None:
    for member, value in (*change.services.items(), *change.groups.items()):
        for each in (member, *ids.ancestors(member)) if value is not None else ():
            if graph.is_service(each) and graph.is_group(each):
                reason = f"{each} cannot be both a service and a group; delete one or rename it"
                raise Invalid(f"{change.paths.get(member, '')}/id", reason)


def _deployed(plan: Plan) -> set[str]:
    return {service_id for service_id, service in plan.services.items() if service is not None}


def _instances(service: Service | None) -> int:
    return service.definition.instances if service else 0
