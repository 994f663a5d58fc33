"""The JSON of plans, deployments and services below `/v2/quorate/`."""

from schedulers.differences import differences
from schedulers.sdk import Instance
from schedulers.services.api.queue import waiting_instances
from schedulers.services.definitions.decoding import Json, to_json
from schedulers.services.marathon_names import condition_of
from schedulers.services.planning import Plan
from schedulers.services.records import Action, Deployment, Service, timestamp
from schedulers.services.scheduler import ServicesScheduler


def plan_steps(scheduler: ServicesScheduler, plan: Plan) -> list[list[Json]]:
    """Return the steps of a plan that has not started, with the fields that each action changes."""
    deleted = scheduler.deployments.deleted_volumes(plan.services)

    def describe(action: Action) -> Json:
        old, new = (
            scheduler.catalog.services.get(action.service_id),
            plan.services[action.service_id],
        )
        before, after = (each.definition.instances if each else 0 for each in (old, new))
        changes = (
            differences(to_json(old.definition), to_json(new.definition)) if old and new else ()
        )
        return _action(action) | {
            "instances": {"from": before, "to": after},
            "changes": list(changes),
            "deletedVolumes": deleted.get(action.service_id, 0),
            "newVolumesFor": instances_with_new_volumes(scheduler, new),
        }

    return [list(map(describe, step)) for step in plan.steps]


def instances_with_new_volumes(scheduler: ServicesScheduler, service: Service | None) -> list[str]:
    """Return the names of the instances that a definition adds, if they get volumes."""
    if service is None or not service.definition.has_volumes:
        return []
    known = {each.name for each in scheduler.instances.in_group(service.id) if each.home}
    names = (f"{service.id}.{number}" for number in range(service.definition.instances))
    return [each for each in names if each not in known]


def deployment_summary(scheduler: ServicesScheduler, deployment: Deployment) -> Json:
    """Return a deployment's state and outcome, without its actions."""
    unfinished = (each.service_id for each in scheduler.deployments.unfinished(deployment))
    sets = list(filter(None, map(scheduler.replica_sets.get, unfinished)))
    states = {each.state for each in sets}
    waits = ((each.name, scheduler.replica_sets.why_waiting(each.name)) for each in sets)
    return {
        "id": deployment.id,
        "version": deployment.version,
        "state": deployment.outcome or ("canary" if states == {"canary"} else "running"),
        "reason": deployment.reason or next((f"{name}: {why}" for name, why in waits if why), ""),
        "services": [each.service_id for each in deployment.actions],
        "currentStep": min(deployment.step + 1, len(deployment.steps)),
        "totalSteps": len(deployment.steps),
        "rollbackId": deployment.rollback_id or None,
        "rollbackOf": deployment.rollback_of or None,
        "endedAt": timestamp(deployment.ended_at) if deployment.outcome else None,
    }


def deployment_status(scheduler: ServicesScheduler, deployment: Deployment) -> Json:
    """Return a deployment with the progress of each action. The counts are the current ones."""
    unfinished = {each.service_id for each in scheduler.deployments.unfinished(deployment)}

    def describe(index: int, action: Action) -> Json:
        replica_set = scheduler.replica_sets.get(action.service_id)
        if index != deployment.step:
            state = "done" if index < deployment.step else "pending"
        elif deployment.outcome:
            state = "ended"
        elif action.service_id in unfinished:
            state = "canary" if replica_set and replica_set.state == "canary" else "running"
        else:
            state = "done"
        return _action(action) | {"state": state} | _progress(scheduler, action.service_id)

    steps = [
        [describe(index, each) for each in step] for index, step in enumerate(deployment.steps)
    ]
    return deployment_summary(scheduler, deployment) | {"steps": steps}


def service_summary(scheduler: ServicesScheduler, service: Service) -> Json:
    """Return a service's state and its numbers of instances."""
    deployment, replica_set = (
        scheduler.deployments.of_service(service.id),
        scheduler.replica_sets.get(service.id),
    )
    progress = _progress(scheduler, service.id)
    state: str = replica_set.state if replica_set else ""
    if state in ("failed", "paused") and replica_set and not deployment:
        progress["reason"] = replica_set.message or "its deployment was canceled"
    elif state != "canary":
        is_whole = progress["available"] >= progress["instances"]
        state = "deploying" if deployment else "running" if is_whole else "degraded"
    return {
        "id": service.id,
        "kind": "app" if service.app else "pod",
        "role": scheduler.catalog.role_of(service),
        "version": service.version,
        "state": state,
        "deploymentId": deployment.id if deployment else None,
        "servicePorts": service.app.service_ports if service.app else (),
    } | progress


def instance_status(scheduler: ServicesScheduler, service: Service, instance: Instance) -> Json:
    """Return one instance. While it has no launch, `lastTaskIds` names the tasks that ran last."""
    launch = instance.launch
    if launch is None:
        state = "waiting" if instance.goal == "run" else "stopped"
    else:
        state = "stopping" if instance.is_stopping else condition_of(launch.status).lower()
    return {
        "name": instance.name,
        "state": state,
        "isAvailable": instance.is_available,
        "isUpdated": instance.version == service.revision,
        "version": instance.version,
        "taskIds": launch.task_ids if launch else (),
        "lastTaskIds": instance.last.task_ids if instance.last else (),
        "hostname": launch.hostname if launch else None,
        "address": launch.address if launch else None,
        "ports": launch.ports if launch else {},
        "startedAt": timestamp(launch.started_at) if launch and launch.started_at else None,
        "failures": instance.failures,
        "reason": scheduler.instances.why_unavailable(instance.name),
    }


def _action(action: Action) -> Json:
    return {
        "id": action.service_id,
        "kind": "pod" if action.is_pod else "app",
        "action": action.kind,
    }


def _progress(scheduler: ServicesScheduler, service_id: str) -> Json:
    service, group = (
        scheduler.catalog.services.get(service_id),
        scheduler.instances.in_group(service_id),
    )
    updated = [each for each in group if service and each.version == service.revision]
    waiting, sets = waiting_instances(scheduler, service_id), scheduler.replica_sets
    return {
        "instances": service.definition.instances if service else 0,
        "running": sum(bool(each.launch and each.launch.started_at) for each in group),
        "available": sum(each.is_available for each in group),
        "updated": sum(each.is_available for each in updated),
        "waiting": len(waiting),
        "reason": sets.why_waiting(service_id) if service_id in sets else "",
    }
