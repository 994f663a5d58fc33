"""The permissions that requests for services need, and their records in the audit trail."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping

from protocol.messages.operator import Permission
from protocol.model.access import os_user_of
from schedulers.sdk import Instance
from schedulers.sdk.http import Caller, Request
from schedulers.services.change import Change, scaled
from schedulers.services.planning import Plan
from schedulers.services.records import Deployment, Service
from schedulers.services.scheduler import ServicesScheduler

STORAGE_ACTIONS = ("reserve", "volume")  # A volume lives in a reservation of its own.


class Access:
    """Checks one request against the roles of the services that it touches."""

    def __init__(self, scheduler: ServicesScheduler, request: Request) -> None:
        self.caller: Caller = request.state.caller
        self.scheduler, self._catalog = scheduler, scheduler.catalog

    def role_of(self, service: Service) -> str:
        """Return the role in which a service runs."""
        return self._catalog.role_of(service)

    def sees(self, service: Service) -> bool:
        """Return whether lists include the service."""
        return self.caller.may("view", self.role_of(service))

    def services(self, service_ids: Iterable[str] | None = None) -> list[Service]:
        """Return the visible services among these ids, or among all, ordered by id."""
        known = self._catalog.services
        found = map(known.get, sorted(known if service_ids is None else service_ids))
        return [each for each in found if each is not None and self.sees(each)]

    def sees_group(self, group_id: str) -> bool:
        """Return whether lists include the group: it is empty, or it has a visible service."""
        members = self._members(group_id)
        return not members or any(map(self.sees, members))

    def sees_deployment(self, deployment: Deployment) -> bool:
        """Return whether lists include the deployment: all of its services are visible."""
        return all(self.caller.may("view", role) for role in self.scheduler.roles_of(deployment))

    def require(self, action: str, service: Service) -> None:
        """Raises: HttpError unless the caller may perform the action in the service's role."""
        self.caller.require([Permission(action, self.role_of(service))], service.id)

    def require_for_deployment(self, action: str, deployment: Deployment) -> None:
        """Raises: HttpError unless the caller may perform the action in all of its roles."""
        roles = self.scheduler.roles_of(deployment)
        self.caller.require(Permission(action, role) for role in roles)

    def require_for_kill(self, instances: Iterable[Instance], *, wipes: bool) -> None:
        """Raises: HttpError unless the caller may kill these instances."""
        for each in instances:
            role = self.scheduler.role_of_instance(each)
            actions = ("kill", *(STORAGE_ACTIONS if wipes and each.home else ()))
            self.caller.require((Permission(action, role) for action in actions), each.group)

    def require_for_rollback(self, deployment: Deployment) -> None:
        """Raises: HttpError unless the caller may deploy the services' earlier definitions."""
        self.require_for_deployment("kill", deployment)
        self._require_for_plan(Plan("", self.scheduler.deployments.originals(deployment)))

    def plan(self, change: Change) -> Plan:
        """Return the plan for a change that the caller may make. Raises: HttpError, ServiceError.

        Existing services are checked first, so that no validation error describes a hidden one.
        """
        roles = self.scheduler.known_roles()
        action = "run" if any(change.services.values()) else "view"
        self.caller.require_any(action, [*roles, *self.scheduler.term.roles.wildcard])
        for service_id, definition in change.services.items():
            if (old := self._catalog.services.get(service_id)) is not None:
                self.require("kill" if definition is None else "run", old)
            elif definition is not None:
                self._require_for_reuse(service_id)
        change.role = next((each for each in roles if self.caller.may("run", each)), "")
        plan = self.scheduler.plan(change)
        self._require_for_plan(plan)
        for group_id, group in plan.groups.items():
            stored = self._catalog.groups.get(group_id)
            if group is not None or not self._members(group_id):
                self.caller.require_any("run", roles)
            if group is not None and stored is not None:  # Its dependencies order its members.
                for member in self._members(group_id):
                    self.require("run", member)
        return plan

    def audit_plan(self, plan: Plan, before: Mapping[str, Service | None]) -> None:
        """Note the actions of a plan. `before` holds the services that it has replaced."""
        texts: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
        for action in (each for step in plan.steps for each in step):
            new = plan.services[action.service_id]
            if service := new or before[action.service_id]:
                count = f" to {service.definition.instances}" if action.kind == "scale" else ""
                key = ("run" if new else "kill", self.role_of(service))
                texts[key].append(f"{action.kind} {service.id}{count}")
        for (permitted, role), parts in texts.items():
            self.caller.audit(permitted, role, ", ".join(parts))
        if plan.groups and not texts:
            roles = self.scheduler.known_roles()
            role = next((each for each in roles if self.caller.may("run", each)), "")
            self.caller.audit("run", role, f"change the groups {', '.join(plan.groups)}")

    def audit_deployment(self, action: str, verb: str, deployment: Deployment) -> None:
        """Note a change of a running deployment."""
        for role in self.scheduler.roles_of(deployment):
            self.caller.audit(action, role, f"{verb} the deployment {deployment.id}")

    def audit_kill(self, verb: str, instances: Iterable[Instance]) -> None:
        """Note that instances are killed."""
        names = defaultdict(list)
        for each in instances:
            names[self.scheduler.role_of_instance(each)].append(each.name)
        for role, listed in names.items():
            self.caller.audit("kill", role, f"{verb} {', '.join(listed)}")

    def _require_for_reuse(self, service_id: str) -> None:
        """The instances and volumes of a deleted service stay its role's until they are gone."""
        if role := self.scheduler.role_of_set(service_id):
            subject = f"{service_id} is still being deleted"
            self.caller.require([Permission("run", role)], subject)

    def _members(self, group_id: str) -> list[Service]:
        return list(filter(None, map(self._catalog.services.get, self._catalog.below(group_id))))

    def _require_for_plan(self, plan: Plan) -> None:
        needs = {each: list(self._needs(plan, each)) for each in plan.services}
        self.caller.prepare(each for listed in needs.values() for each in listed)
        for service_id, permissions in needs.items():
            self.caller.require(permissions, service_id)

    def _needs(self, plan: Plan, service_id: str) -> Iterator[Permission]:
        old, new = self._catalog.services.get(service_id), plan.services[service_id]
        if new is not None:
            role, definition = self.role_of(new), new.definition
            spec = (
                plan.blueprints.get(service_id) or self.scheduler.planner.blueprint_of(new)
            ).spec
            yield from (
                Permission("run", role, os_user_of(task.container, task.user))
                for task in spec.tasks
            )
            if spec.volumes and (old is None or definition.instances > old.definition.instances):
                yield from (Permission(action, role) for action in STORAGE_ACTIONS)
        if old is not None and not _only_grows(old, new):
            yield Permission("kill", self.role_of(old))
            if new is None and any(each.home for each in self.scheduler.instances.in_group(old.id)):
                yield from (Permission(action, self.role_of(old)) for action in STORAGE_ACTIONS)


def _only_grows(old: Service, new: Service | None) -> bool:
    if new is None or new.revision != old.revision:
        return False
    count = new.definition.instances
    return count >= old.definition.instances and scaled(old.definition, count) == new.definition
