"""The services scheduler, which connects the catalog and the deployments to the SDK."""

from collections import Counter
from collections.abc import Sequence

from protocol.messages.values import TaskDescription
from schedulers.sdk import DeclarativeScheduler, Instance, ReplicaSet, Term, is_failure
from schedulers.services import marathon_events
from schedulers.services.catalog import Catalog
from schedulers.services.change import Change, scaled
from schedulers.services.deployments import Deployments, Moment
from schedulers.services.endpoints import Endpoints
from schedulers.services.errors import Conflict, Invalid
from schedulers.services.events import EventBus
from schedulers.services.feasibility import UNCHECKED, find_obstacles
from schedulers.services.marathon_names import state_of
from schedulers.services.planning import Plan, Planner
from schedulers.services.records import Deployment, TaskFailure
from schedulers.services.roles import Roles
from schedulers.services.stateful.controller import StatefulSets, is_stateful
from schedulers.services.translation.variables import describe_launch

# Listing the agents costs time for each agent, so a larger cluster's list is reused for longer.
LIST_REUSE_S_PER_AGENT = 0.005


class ServicesScheduler(DeclarativeScheduler):
    """Runs apps and pods. Each is one replica set, whose name is the service's id.

    It also runs stateful sets, whose members are single instances.
    """

    def __init__(self, term: Term) -> None:
        super().__init__(term)
        roles = term.framework.roles
        self.catalog = Catalog(self.store, Roles(term))
        self.planner = Planner(self.catalog, self.replica_sets)
        self.deployments = Deployments(term, self.catalog, self.replica_sets, self.planner)
        self.endpoints = Endpoints(self.catalog, self.instances, roles)
        self.events = EventBus(term)
        self.failures = self.store.table("services.failures", TaskFailure)
        self.stateful = StatefulSets(term, self.instances)
        self.catalog.on_change = self.stateful.on_change = self.endpoints.invalidate
        self.deployments.on_progress = self._deployment_progressed
        self.failure_counts: Counter[str] = Counter()  # by service, during this term
        self.outcome_counts: Counter[str] = Counter()  # of the deployments that ended in this term
        self._listed_at = 0.0

    def roles_of(self, deployment: Deployment) -> Sequence[str]:
        """Return the roles that a deployment concerns, or all roles if it does not record them."""
        return deployment.roles or (self.term.framework.roles if deployment.actions else ())

    def role_of_instance(self, instance: Instance) -> str:
        """Return the role in which an instance runs."""
        return self._role_of_spec(instance.spec_id)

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

        Raises: ServiceError, in which case nothing has changed.
        """
        plan = plan or self.plan(change)
        if not plan.services and not plan.groups:
            if running := self.deployments.conflicts(change.services):
                return self.deployments.running[running[-1]]
        elif self.store.is_full and any(
            each.kind == "start" for step in plan.steps for each in step
        ):
            raise Conflict("the scheduler's storage is full; delete services that are not needed")
        if not is_forced:
            self._require_possible(plan)
        deployment = self.deployments.start(plan)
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
            roles = [self._role_of_spec(before.target.spec_id)]
            self.events.publish("app_terminated_event", {"appId": before.name}, roles)

    def _role_of_spec(self, spec_id: str) -> str:
        return self.instances.spec_of(spec_id).role or self.term.framework.roles[0]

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
        if self.events.has_subscribers:
            for event in marathon_events.deployment_events(deployment, moment):
                self.events.publish(*event, self.roles_of(deployment))
