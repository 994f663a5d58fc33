"""Run deployments: lock their services, start each step, and end, cancel or reverse them."""

import uuid
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Literal

from msgspec.structs import replace

from protocol.support.library_logging import log
from schedulers.sdk import ReplicaSets, Term
from schedulers.services.catalog import Catalog
from schedulers.services.default_deadline import progress_deadline_s
from schedulers.services.ended_deployments import EndedDeployments
from schedulers.services.errors import Conflict
from schedulers.services.planning import Plan, Planner
from schedulers.services.records import Action, Deployment, Outcome, Service
from schedulers.services.translation.labels import read_extensions
from schedulers.services.translation.variables import describe_service

Moment = Literal["step_started", "step_finished", "ended"]


class Deployments:
    """A service belongs to at most one running deployment.

    The progress of an action is the state of its replica set, so a new leader continues from the
    stored step without further records.
    """

    def __init__(self, term: Term, catalog: Catalog, sets: ReplicaSets, planner: Planner) -> None:
        self.on_progress: Callable[[Deployment, Moment], None] = lambda *_: None
        self._term, self._catalog, self._sets, self._planner = term, catalog, sets, planner
        self._ended = EndedDeployments(term.store, catalog.roles.implicit)
        self._running = term.store.table(
            "services.deployments", Deployment, role_of=lambda _, each: self._ended.role_of(each)
        )
        # The records that a rollback restores. A locked service without one is new.
        self._originals = term.store.table(
            "services.originals", Service, role_of=lambda _, each: catalog.role_of(each)
        )
        self._locks: dict[str, str] = {}  # deployment ids by service id
        self._waiting: dict[str, dict[str, Action]] = {}  # the unfinished part of each running step
        for deployment in self._running.values():
            self._locks |= {each.service_id: deployment.id for each in deployment.actions}
            self._watch(deployment)

    @property
    def running(self) -> Mapping[str, Deployment]:
        """The running deployments by id."""
        return self._running

    @property
    def ended(self) -> EndedDeployments:
        """The latest ended deployments by id, oldest first."""
        return self._ended

    def of_service(self, service_id: str) -> Deployment | None:
        """Return the running deployment that locks a service."""
        return self._running.get(self._locks.get(service_id, ""))

    def conflicts(self, service_ids: Iterable[str]) -> tuple[str, ...]:
        """Return the ids of the deployments that lock any of these services."""
        return tuple(dict.fromkeys(filter(None, map(self._locks.get, service_ids))))

    def unfinished(self, deployment: Deployment) -> list[Action]:
        """Return the actions of the running step that have not finished."""
        return list(self._waiting.get(deployment.id, {}).values())

    def is_started(self, service_id: str) -> bool:
        """Return whether the service's replica set has been given its current definition."""
        deployment = self.of_service(service_id)
        later = deployment.steps[deployment.step + 1 :] if deployment else ()
        return all(each.service_id != service_id for step in later for each in step)

    def deleted_volumes(self, services: Mapping[str, Service | None]) -> dict[str, int]:
        """Return the number of volumes that deploying these records deletes, by service."""
        counts = {each: self._sets.count_volumes(each) for each in services}
        return {
            each: counts[each]
            for each, new in services.items()
            if counts[each]
            and (
                new is None
                or self._planner.blueprint_of(new).spec.volumes != self._sets.spec_of(each).volumes
            )
        }

    def start(self, plan: Plan, rollback_of: str = "") -> Deployment:
        """Store the plan's records and start its first step. It takes over locked services."""
        touched = [*plan.services.values(), *map(self._catalog.services.get, plan.services)]
        deployment = Deployment(
            str(uuid.UUID(int=self._term.rng.getrandbits(128), version=4)),
            plan.version,
            plan.steps,
            rolls_back=plan.rolls_back and not rollback_of,
            rollback_of=rollback_of,
            has_deadline=plan.has_deadline,
            skips_canaries=plan.skips_canaries,
            groups_before={each: self._catalog.groups.get(each) for each in plan.groups},
            roles=tuple(sorted({self._catalog.role_of(each) for each in touched if each})),
        )
        # A rollback must not return to a definition that never finished deploying.
        originals = {each: self._last_deployed(each) for each in plan.services}
        for other in self.conflicts(plan.services):
            self._release(self._running[other], plan.services, deployment.id)
        for service_id, original in originals.items():
            self._locks[service_id] = deployment.id
            if original is not None:
                self._originals[service_id] = original
        self._store(plan)
        self._enter_step(deployment)
        return self._running.get(deployment.id) or self._ended[deployment.id]

    def originals(self, deployment: Deployment) -> dict[str, Service | None]:
        """Return the records that a rollback of a running deployment restores."""
        return {
            each.service_id: self._originals.get(each.service_id) for each in deployment.actions
        }

    def roll_back(self, deployment: Deployment) -> Deployment:
        """Cancel a running deployment, and return the deployment that reverses it."""
        originals = self.originals(deployment)
        return self._reverse(deployment, originals, "canceled", "a rollback was requested")

    def cancel(self, deployment: Deployment) -> None:
        """End a running deployment, and leave its started services with mixed versions."""
        self._abandon(deployment, "canceled", "it was canceled without a rollback")

    def promote(self, deployment: Deployment, service_id: str = "") -> None:
        """Continue the running step, or one service of it, past the canaries. Raises: Conflict."""
        waiting = [
            each for each in self._waiting.get(deployment.id, ()) if service_id in ("", each)
        ]
        sets = filter(None, map(self._sets.get, waiting))
        names = [
            each.name
            for each in sets
            if each.state in ("updating", "canary")
            and each.policy.canaries
            and not each.is_promoted
        ]
        if not names:
            raise Conflict(f"the deployment {deployment.id} has no canaries to promote")
        for name in names:
            self._sets.promote(name)

    def replica_set_changed(self, service_id: str) -> None:
        """Check the service's action soon, outside of the SDK's own change."""
        if service_id in self._locks:
            self._term.timers.soon(("action", service_id), partial(self._check, service_id))

    def _last_deployed(self, service_id: str) -> Service | None:
        if service_id not in self._catalog.services and self.is_started(service_id):
            return None  # It is being removed, and the next service with its id is a new one.
        deployment = self.of_service(service_id)
        is_pending = deployment is not None and (
            service_id in self._waiting[deployment.id] or not self.is_started(service_id)
        )
        original = self._originals.get(service_id) if is_pending else None
        return original or self._catalog.services.get(service_id)

    def _store(self, plan: Plan) -> None:
        for service_id, service in plan.services.items():
            self._catalog.put_service(service_id, service, plan.version)
        for group_id in sorted(plan.groups, reverse=True):  # Members go before their groups.
            self._catalog.put_group(group_id, plan.groups[group_id], plan.version)

    def _release(
        self, deployment: Deployment, service_ids: Mapping[str, object], successor: str
    ) -> None:
        """Take services out of a deployment, which continues if it has other unfinished ones."""
        for action in deployment.actions:
            if action.service_id in service_ids:
                self._unlock(action.service_id)
        steps = tuple(
            tuple(each for each in step if each.service_id not in service_ids)
            for step in deployment.steps
        )
        waiting = [each for each in self._waiting[deployment.id] if each not in service_ids]
        if not waiting and not any(steps[deployment.step + 1 :]):
            self._end(deployment, "canceled", f"the deployment {successor} superseded it")
            return
        self._running[deployment.id] = rest = replace(deployment, steps=steps)
        self._waiting[rest.id] = {
            each.service_id: each for each in rest.current_actions if each.service_id in waiting
        }
        if not waiting:
            self._term.timers.soon(("step of", rest.id), partial(self._advance, rest.id))

    def _enter_step(self, deployment: Deployment) -> None:
        while deployment.step < len(deployment.steps) and not deployment.current_actions:
            deployment = replace(deployment, step=deployment.step + 1)
        self._running[deployment.id] = deployment
        if not deployment.current_actions:
            self._end(deployment, "succeeded")
            return
        for action in deployment.current_actions:
            self._deploy(action.service_id)
        self._watch(deployment)
        self.on_progress(deployment, "step_started")

    def _deploy(self, service_id: str) -> None:
        service, current = self._catalog.services.get(service_id), self._sets.get(service_id)
        if service is None:
            if current is not None:
                self._sets.remove(service_id)
            return
        definition = service.definition
        blueprint = self._planner.blueprint_of(service)
        spec = describe_service(blueprint.spec, definition, service.revision)
        if current is not None and self._sets.spec_of(service_id).volumes != spec.volumes:
            self._sets.remove(service_id)  # The id was deleted and reused before its stop began.
        count, policy = definition.instances, blueprint.policy
        deployment = self._running[self._locks[service_id]]
        if deployment.has_deadline and read_extensions(definition.labels).deadline_seconds is None:
            limit_s = progress_deadline_s(spec, policy.min_ready_s)
            policy = replace(policy, progress_deadline_s=limit_s)
        self._sets.apply(
            service_id,
            spec,
            count,
            policy,
            stops_oldest=blueprint.stops_oldest,
            allows_any_role=True,  # Stored services outlive a change of the scheduler's roles.
        )
        is_rollback = deployment.rollback_of or deployment.skips_canaries
        if is_rollback and self._sets[service_id].state in ("updating", "canary"):
            self._sets.promote(service_id)

    def _watch(self, deployment: Deployment) -> None:
        self._waiting[deployment.id] = {
            each.service_id: each for each in deployment.current_actions
        }
        for service_id in self._waiting[deployment.id]:
            self.replica_set_changed(service_id)
        self._term.timers.soon(("step of", deployment.id), partial(self._advance, deployment.id))

    def _check(self, service_id: str) -> None:
        deployment, replica_set = self.of_service(service_id), self._sets.get(service_id)
        if deployment is None or service_id not in self._waiting[deployment.id]:
            return
        if replica_set is None or replica_set.state in ("done", "rolled_back"):
            del self._waiting[deployment.id][service_id]
            self._advance(deployment.id)
        elif replica_set.state == "failed":
            self._fail(deployment, f"{service_id}: {replica_set.message}")

    def _advance(self, deployment_id: str) -> None:
        deployment = self._running.get(deployment_id)
        if deployment is not None and not self._waiting[deployment_id]:
            self.on_progress(deployment, "step_finished")
            self._enter_step(replace(deployment, step=deployment.step + 1))

    def _fail(self, deployment: Deployment, reason: str) -> None:
        """Roll back, but keep the new services that have started: their volumes may hold data."""
        started = {
            each.service_id for step in deployment.steps[: deployment.step + 1] for each in step
        }
        originals = {
            each.service_id: self._originals.get(each.service_id)
            for each in deployment.actions
            if each.service_id in self._originals or each.service_id not in started
        }
        originals = self._without_losses(originals)
        if deployment.rolls_back and any(originals.values()):
            self._reverse(deployment, originals, "failed", reason)
        else:
            self._abandon(deployment, "failed", reason)

    def _without_losses(self, services: dict[str, Service | None]) -> dict[str, Service | None]:
        """Leave out the records whose return deletes volumes, which only a user may decide."""
        deleted = self.deleted_volumes(services)
        return {each: service for each, service in services.items() if each not in deleted}

    def _reverse(
        self,
        deployment: Deployment,
        originals: dict[str, Service | None],
        outcome: Outcome,
        reason: str,
    ) -> Deployment:
        version = self._catalog.next_version(self._term.now())
        plan = self._planner.plan_return(originals, deployment.groups_before, version)
        plan.has_deadline = deployment.has_deadline
        self._unlock_all(deployment)
        rollback = self.start(plan, rollback_of=deployment.id)
        self._end(replace(deployment, rollback_id=rollback.id), outcome, reason)
        return rollback

    def _abandon(self, deployment: Deployment, outcome: Outcome, reason: str) -> None:
        """End a deployment. The services of its later steps return to the records that they run."""
        later = [
            each.service_id for step in deployment.steps[deployment.step + 1 :] for each in step
        ]
        version = self._catalog.next_version(self._term.now())
        originals = self._without_losses({each: self._originals.get(each) for each in later})
        plan = self._planner.plan_return(originals, {}, version)
        self._store(plan)
        if outcome == "canceled":
            for service_id in self._waiting[deployment.id]:
                if service_id in self._sets:
                    self._sets.pause(service_id)
        for service_id in later:  # A superseded deployment may have left another target behind.
            self._deploy(service_id)
        self._end(deployment, outcome, reason)

    def _unlock(self, service_id: str) -> None:
        del self._locks[service_id]
        self._originals.pop(service_id, None)

    def _unlock_all(self, deployment: Deployment) -> None:
        for action in deployment.actions:
            if self._locks.get(action.service_id) == deployment.id:
                self._unlock(action.service_id)

    def _end(self, deployment: Deployment, outcome: Outcome, reason: str = "") -> None:
        self._unlock_all(deployment)
        del self._running[deployment.id]
        self._waiting.pop(deployment.id, None)
        ended = replace(
            deployment, outcome=outcome, reason=reason, ended_at=self._term.now(), groups_before={}
        )
        self._ended.add(ended)
        if outcome != "succeeded":
            log.warning("a deployment did not finish", deployment=ended.id, reason=reason)
        self.on_progress(ended, "ended")
