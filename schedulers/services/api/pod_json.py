"""The JSON of a pod's status, with Marathon's field names only."""

from protocol.messages.values import Verdict
from protocol.resources import Resources
from schedulers.sdk import Instance, InstanceSpec, Launch
from schedulers.services.api.app_json import definition_json
from schedulers.services.api.permissions import Access
from schedulers.services.api.task_json import shown_launch
from schedulers.services.definitions.decoding import Json
from schedulers.services.marathon_names import state_of
from schedulers.services.records import Service, timestamp
from schedulers.services.scheduler import ServicesScheduler
from schedulers.services.translation.task_parts import UNITS


def status_json(access: Access, service: Service) -> Json:
    """Return a pod's definition and the statuses of its instances."""
    scheduler = access.scheduler
    instances = scheduler.instances.in_group(service.id)
    is_stable = sum(each.is_available for each in instances) >= service.definition.instances
    changed_at = timestamp(
        max((_changed_at(each.launch) for each in instances if each.launch), default=0)
    )
    failure = scheduler.failures.get(service.id)
    return {
        "id": service.id,
        "spec": definition_json(access, service),
        "status": "STABLE" if is_stable else "DEGRADED",
        "statusSince": max(changed_at, service.version),
        "instances": [instance_json(scheduler, each) for each in instances if shown_launch(each)],
        "terminationHistory": [
            {
                "instanceID": failure.task_id,
                "terminatedAt": timestamp(failure.at),
                "message": failure.message,
            }
        ]
        if failure
        else [],
        "lastUpdated": timestamp(scheduler.now()),
        "lastChanged": max(changed_at, service.version),
    }


def instance_json(scheduler: ServicesScheduler, instance: Instance) -> Json:
    """Return the status of an instance that has a `shown_launch`."""
    launch, spec = shown_launch(instance), scheduler.instances.spec_of(instance.spec_id)
    assert launch is not None
    if instance.launch is None or instance.is_stopping:
        status = "TERMINAL"
    else:
        status = (
            "STABLE" if instance.is_available else "DEGRADED" if launch.started_at else "STAGING"
        )
    count = min(len(launch.task_ids), len(spec.tasks))  # They differ during an update in place.
    return {
        "id": launch.task_ids[0],
        "status": status,
        "statusSince": timestamp(_changed_at(launch)),
        "agentId": launch.agent_id,
        "agentHostname": launch.address,
        "resources": _amounts(spec.resources),
        "networks": [{"addresses": [launch.address]}],
        "containers": [_container(launch, spec, index) for index in range(count)],
        "specReference": f"/v2/pods{instance.group}::versions/{instance.version}",
        "lastUpdated": timestamp(scheduler.now()),
        "lastChanged": timestamp(_changed_at(launch)),
    }


def _container(launch: Launch, spec: InstanceSpec, index: int) -> Json:
    task, status = spec.tasks[index], launch.statuses.get(launch.task_ids[index])
    health = status.health if status else Verdict.UNKNOWN
    healthy = {} if health == Verdict.UNKNOWN else {"healthy": health == Verdict.PASSING}
    ports = [port.name for port in spec.ports if port.task == index and port.name in launch.ports]
    return {
        "name": task.name.rpartition(":")[2],
        "containerId": launch.task_ids[index],
        "status": state_of(status),
        "statusSince": timestamp(status.stamp_ns / 1e9 if status else launch.launched_at),
        "message": status.message if status else "",
        "resources": _amounts(task.resources),
        "endpoints": [
            {"name": name, "allocatedHostPort": launch.ports[name]} | healthy for name in ports
        ],
    }


def _changed_at(launch: Launch) -> float:
    return max(launch.launched_at, launch.started_at, launch.available_at, launch.unreachable_at)


def _amounts(resources: Resources) -> dict[str, float]:
    return {name: resources.scalars.get(name, 0) / unit for name, unit in UNITS.items()}
