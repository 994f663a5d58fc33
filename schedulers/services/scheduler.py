"""The services scheduler, which connects the catalog and the deployments to the SDK."""

import math
from collections import Counter
from collections.abc import Sequence

from protocol.messages.values import TaskDescription
from schedulers.sdk import DeclarativeScheduler, Instance, ReplicaSet, Term, is_failure
from schedulers.services import marathon_events
from schedulers.services.catalog import Catalog
from schedulers.services.change import Change, scaled
from schedulers.services.claims import service_claims
from schedulers.services.deployments import Deployments, Moment
from schedulers.services.endpoints import Endpoints
from schedulers.services.errors import Conflict, Invalid
from schedulers.services.events import EventBus
from schedulers.services.feasibility import UNCHECKED, find_obstacles
from schedulers.services.marathon_names import state_of
from schedulers.services.planning import Plan, Planner
from schedulers.services.records import Deployment, TaskFailure, seconds_of
from schedulers.services.roles import Roles
from schedulers.services.stateful.controller import StatefulSets, is_stateful
from schedulers.services.stateful.records import set_claims
from schedulers.services.storage import Storage
from schedulers.services.translation.variables import describe_launch

# Listing the agents costs time for each agent, so a larger cluster's list is reused for longer.
LIST_REUSE_S_PER_AGENT = 0.005


class ServicesScheduler(DeclarativeScheduler):
    """Runs apps and pods. Each is one replica set, whose name is the service's id.

    It also runs stateful sets, whose members are single instances.
    """

    def __init__(self, term: Term) -> None:
        super().__init__(term)
        self.roles = Roles(term)
        self.catalog = Catalog(self.store, self.roles)
        self.planner = Planner(self.catalog, self.replica_sets)
        self.deployments = Deployments(term, self.catalog, self.replica_sets, self.planner)
        self.storage = Storage(term, self.catalog, self.deployments)
        self.endpoints = Endpoints(self.catalog, self.instances)
        self.events = EventBus(term)
        self.failures = self.store.table(
            "services.failures", TaskFailure, role_of=lambda key, _: self.role_of_set(key)
        )
        self.stateful = StatefulSets(term, self.instances, self.catalog)
        self._load_claims()
        self.catalog.on_change = self._service_changed
        self.catalog.claims.on_change = self.stateful.on_change = self.endpoints.invalidate
        self.deployments.on_progress = self._deployment_progressed
        self.failure_counts: Counter[str] = Counter()  # by service, during this term
        self.outcome_counts: Counter[str] = Counter()  # of the deployments that ended in this term
        self._listed_at = 0.0

    def started(self) -> None:
        self.storage.trim()  # An earlier release may have stored more history than now fits.

    def roles_in_use(self) -> set[str]:
        services = map(self.catalog.role_of, self.catalog.services.values())
        sets = map(self.stateful.role_of, self.stateful.records.values())
        return {*super().roles_in_use(), *services, *sets}

    def known_roles(self) -> list[str]:
        """Return the scheduler's roles, and then the former ones that still have records."""
        return list(dict.fromkeys([*self.roles.current, *self.store.roles]))

    def roles_of(self, deployment: Deployment) -> Sequence[str]:
        """Return the roles that a deployment concerns, or all roles if it does not record them."""
        return deployment.roles or (self.known_roles() if deployment.actions else ())

    def role_of_instance(self, instance: Instance) -> str:
        """Return the role in which an instance runs."""
        return self.instances.role_of(instance.spec_id)

    def role_of_set(self, service_id: str) -> str:
        """Return the role of a service's replica set, or "" if it has none."""
        replica_set = self.replica_sets.get(service_id)
        return self.instances.role_of(replica_set.target.spec_id) if replica_set else ""

    async def refresh_agents(self) -> None:
        """Update the list of agents. Await it before building the change for `deploy`."""
        age_s = self.now() - self._listed_at
        if not 0 <= age_s < LIST_REUSE_S_PER_AGENT * (len(self.agents.hosts or ()) - 10):
            await self.agents.refresh_yielded()
            await self.agents.refresh()
            self._listed_at = self.now()

    def plan(self, change: Change) -> Plan:
        """Validate a change and return its steps. Nothing changes. Raises: ServiceError."""
        if taken := next((each for each in change.services if each in self.stateful.records), ""):
            raise Conflict(f"{taken} is a stateful set; remove it, or choose another id")
        plan = self.planner.plan(change, self.catalog.next_version(self.now()))
        if self.agents.hosts is None:
            plan.warnings.append(UNCHECKED)
        return plan

    def deploy(
        self, change: Change, *, is_forced: bool = False, plan: Plan | None = None
    ) -> Deployment:
        """Start the deployment of a change. Await `store.flush()` before reporting it.

        A repeated request returns the deployment that is still running for it. `is_forced` takes
        services from other deployments, and starts even if the cluster has no room. Pass `plan` if
        it was just made for this change.

        Raises: ServiceError or StoreFullError, in which case nothing has changed.
        """
        plan = plan or self.plan(change)
        is_repeated = not plan.services and not plan.groups
        if is_repeated and (running := self.deployments.conflicts(change.services)):
            return self.deployments.running[running[-1]]
        if not is_forced:
            self._require_possible(plan)
        self.storage.require_for_plan(plan)
        before = {each: self.catalog.services.get(each) for each in plan.services}
        with self.planner.starting(plan):
            deployment = self.deployments.start(plan)
        self.storage.promise(deployment.id, plan, before)
        fields = {"groupId": "/", "version": plan.version}
        self.events.publish("group_change_success", fields, self.roles_of(deployment))
        return deployment

    def kill(self, instances: Sequence[Instance], *, wipes: bool = False) -> None:
        """Stop these instances, which are then replaced. `wipes` also deletes their volumes."""
        for each in instances:
            (self.instances.remove if wipes else self.instances.restart)(each.name)

    def kill_and_scale(
        self, instances: Sequence[Instance], *, is_forced: bool = False
    ) -> Deployment:
        """Stop these instances, and scale their services down by as many. Raises: ServiceError."""
        change = Change()
        running = [each for each in instances if each.goal == "run"]
        for each in running:
            if service := self.catalog.services.get(each.group):
                definition = change.services.get(each.group) or service.definition
                change.services[each.group] = scaled(definition, max(0, definition.instances - 1))
        deployment = self.deploy(change, is_forced=is_forced)
        for each in running:
            if each.name in self.instances:
                (self.instances.stop if each.home else self.instances.remove)(each.name)
        return deployment

    def may_kill(self, instance: Instance) -> bool:
        return not is_stateful(instance) or self.stateful.may_kill(instance)

    def prepare_task(
        self, instance: Instance, index: int, task: TaskDescription
    ) -> TaskDescription:
        assert instance.launch is not None
        if is_stateful(instance):
            return self.stateful.prepare_task(instance, task)
        return describe_launch(task, self.instances.spec_of(instance.spec_id), instance.launch)

    def instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        if (changed := after or before) and is_stateful(changed):
            self.stateful.instance_changed(before, after)
            return
        self.endpoints.instance_changed(before, after)
        if self.events.has_subscribers and before is not None:
            for event in marathon_events.instance_events(before, after):
                self.events.publish(*event, [self.role_of_instance(before)])
        if before is None or after is None or after.last is None or after.last is before.last:
            return
        if self.role_of_instance(after) != self.role_of_set(after.group):
            return  # The service has moved to another role, which must not see this failure.
        if is_failure(launch := after.last) and (status := launch.status) is not None:
            self.failure_counts[after.group] += 1
            self.failures[after.group] = TaskFailure(
                status.task_id,
                launch.agent_id,
                launch.address,
                state_of(status),
                status.message,
                after.version,
                self.now(),
            )

    def replica_set_changed(self, before: ReplicaSet | None, after: ReplicaSet | None) -> None:
        if changed := after or before:
            self.deployments.replica_set_changed(changed.name)
        if after is None and before is not None:
            self.failures.pop(before.name, None)
            self.failure_counts.pop(before.name, None)
            roles = [self.instances.role_of(before.target.spec_id)]
            self.events.publish("app_terminated_event", {"appId": before.name}, roles)

    def _load_claims(self) -> None:
        """Among the records of earlier releases, the oldest workload owns a port or a name."""
        aged = [
            (
                seconds_of(each.created),
                each.id,
                self.catalog.role_of(each),
                service_claims(each.definition),
            )
            for each in self.catalog.services.values()
        ]
        for each in self.stateful.records.values():
            times = (instance.created_at for instance in self.instances.in_group(each.group))
            role = self.stateful.role_of(each)
            aged.append((min(times, default=math.inf), each.id, role, set_claims(each.definition)))
        self.catalog.claims.load(each[1:] for each in sorted(aged))

    def _service_changed(self, service_id: str) -> None:
        self.endpoints.invalidate(service_id)
        self.timers.soon("services.trim", self.storage.trim)
        service = self.catalog.services.get(service_id)
        if service is not None and self.catalog.role_of(service) != self.role_of_set(service_id):
            self.failures.pop(service_id, None)  # It belongs to the id's previous role.

    def _require_possible(self, plan: Plan) -> None:
        if conflicts := self.deployments.conflicts(plan.services):
            locked = next(each for each in plan.services if self.deployments.of_service(each))
            remedy = "wait for it to finish, or override it with force=true"
            raise Conflict(
                f"{locked} is locked by the deployment {conflicts[0]}; {remedy}", conflicts
            )
        if obstacle := next(find_obstacles(self, plan), None):
            reason = f"the deployment cannot finish: {obstacle.reason}; force=true starts it anyway"
            raise Invalid(obstacle.path, reason, obstacle.service_id)

    def _deployment_progressed(self, deployment: Deployment, moment: Moment) -> None:
        if moment == "ended" and deployment.outcome:
            self.outcome_counts[deployment.outcome] += 1
            self.storage.release(deployment.id)
            self.timers.soon("services.trim", self.storage.trim)
        if self.events.has_subscribers:
            for event in marathon_events.deployment_events(deployment, moment):
                self.events.publish(*event, self.roles_of(deployment))
