"""The JSON of an app's tasks and of their statistics, with Marathon's field names only."""

import ipaddress
import statistics
from collections.abc import Sequence

from protocol.messages.values import TaskState, Verdict
from schedulers.sdk import Instance, Launch
from schedulers.services.definitions.app import App
from schedulers.services.definitions.decoding import Json
from schedulers.services.marathon_names import state_of
from schedulers.services.records import Service, seconds_of, timestamp


def shown_launch(instance: Instance) -> Launch | None:
    """Return the current launch, or the last one of a stopped instance that keeps volumes."""
    return instance.launch or (instance.last if instance.home else None)


def task_json(service: Service, instance: Instance) -> Json:
    """Return the task of an instance that has a `shown_launch`."""
    launch, app = shown_launch(instance), service.app
    assert launch is not None
    assert app is not None
    is_latest = (
        instance.version == service.revision and timestamp(launch.launched_at) >= service.version
    )
    task: Json = {
        "id": launch.task_ids[0],
        "appId": service.id,
        "slaveId": launch.agent_id,
        "host": launch.address,
        "state": state_of(launch.status),
        "ports": list(launch.ports.values()),
        "servicePorts": list(app.service_ports),
        "ipAddresses": _addresses(launch.address),
        "stagedAt": timestamp(launch.launched_at),
        "version": service.version if is_latest else instance.version,
        "localVolumes": [],
        "healthCheckResults": _health_results(app, instance),
    }
    if launch.started_at:
        task["startedAt"] = timestamp(launch.started_at)
    if instance.home is not None and app.container is not None:
        paths = [each.container_path for each in app.container.volumes if each.persistent]
        task["localVolumes"] = [
            {
                "runSpecId": service.id,
                "containerPath": path,
                "persistenceId": f"{instance.home.reservation}.{index}",
            }
            for index, path in enumerate(paths)
        ]
    return task | {name: value for name in ("region", "zone") if (value := launch.value_of(name))}


def count_tasks(app: App, instances: Sequence[Instance]) -> dict[str, int]:
    """Return the numbers of staged, running, healthy and unhealthy tasks."""
    launches = [each.launch for each in instances if each.launch is not None]
    states = [each.status.state if each.status else TaskState.STAGING for each in launches]
    verdicts = [_health(app, each) for each in launches]
    return {
        "staged": states.count(TaskState.STAGING) + states.count(TaskState.STARTING),
        "running": states.count(TaskState.RUNNING),
        "healthy": verdicts.count(Verdict.PASSING),
        "unhealthy": verdicts.count(Verdict.FAILING),
    }


def task_stats(service: Service, instances: Sequence[Instance], now: float) -> Json:
    """Return the counts and lifetimes of the tasks in each of Marathon's categories."""
    assert service.app is not None
    launched = [(each, each.launch) for each in instances if each.launch is not None]
    scaled_at = seconds_of(service.scaled)
    categories = {
        "startedAfterLastScaling": [pair for pair in launched if pair[1].launched_at >= scaled_at],
        "withLatestConfig": [pair for pair in launched if pair[0].version == service.revision],
        "withOutdatedConfig": [pair for pair in launched if pair[0].version != service.revision],
        "totalSummary": launched,
    }
    result = {}
    for name, members in categories.items():
        stats: Json = {"counts": count_tasks(service.app, [each for each, _ in members])}
        if ages := [now - launch.started_at for _, launch in members if launch.started_at]:
            stats["lifeTime"] = {
                "averageSeconds": statistics.fmean(ages),
                "medianSeconds": statistics.median(ages),
            }
        if members:
            result[name] = {"stats": stats}
    return result


def _health(app: App, launch: Launch) -> Verdict:
    status = launch.status
    if not app.health_checks or status is None or status.state != TaskState.RUNNING:
        return Verdict.UNKNOWN
    # The agent runs a health check that never kills as a readiness check.
    verdicts = {
        status.health if each.max_consecutive_failures else status.readiness
        for each in app.health_checks
    }
    return next(
        each for each in (Verdict.FAILING, Verdict.UNKNOWN, Verdict.PASSING) if each in verdicts
    )


def _health_results(app: App, instance: Instance) -> list[Json]:
    """The agent reports one verdict for all checks, and only when it changes."""
    launch = instance.launch
    if launch is None or (verdict := _health(app, launch)) == Verdict.UNKNOWN:
        return []
    is_alive = verdict == Verdict.PASSING
    result: Json = {
        "alive": is_alive,
        "instanceId": launch.task_ids[0],
        "consecutiveFailures": int(not is_alive),
    }
    if launch.available_at:
        result["firstSuccess"] = timestamp(launch.available_at)
    return [result] * len(app.health_checks)


def _addresses(address: str) -> list[Json]:
    try:
        return [{"ipAddress": address, "protocol": f"IPv{ipaddress.ip_address(address).version}"}]
    except ValueError:
        return []
