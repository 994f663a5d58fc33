"""The JSON of an app, with Marathon's field names only, since its client rejects other keys."""

from collections.abc import Collection

from protocol.messages.values import Verdict
from schedulers.sdk.http import Request
from schedulers.sdk.http.redaction import redact
from schedulers.services.api.permissions import Access
from schedulers.services.api.task_json import count_tasks, shown_launch, task_json, task_stats
from schedulers.services.definitions.common import ADDED_FIELDS
from schedulers.services.definitions.decoding import Json, to_json
from schedulers.services.records import Service, timestamp
from schedulers.services.scheduler import ServicesScheduler


def embedded(request: Request, *defaults: str) -> set[str]:
    """Return the last word of each `embed` parameter, such as `tasks` for `apps.tasks`."""
    names = {each.rpartition(".")[2] for each in request.query_params.getlist("embed")}
    if "failures" in names:  # an older name, which implies the tasks
        names |= {"lastTaskFailure", "tasks"}
    return names | set(defaults)


def definition_json(access: Access, service: Service) -> Json:
    """Return `complete_json` without the fields of an app that Marathon's clients would reject."""
    fields = complete_json(access, service)
    omitted = ADDED_FIELDS if service.app else ()
    return {name: value for name, value in fields.items() if name not in omitted}


def complete_json(access: Access, service: Service) -> Json:
    """Return one version of an app or a pod, without the values that the caller may not see."""
    access.require("view", service)  # An earlier version may have had another role.
    fields = to_json(service.definition) | {"version": service.version}
    if not access.caller.sees_values(access.role_of(service)):
        fields = redact(fields)
    if service.app is not None:
        fields["versionInfo"] = {
            "lastScalingAt": service.scaled,
            "lastConfigChangeAt": service.configured,
        }
    return fields


def app_json(access: Access, service: Service, embed: Collection[str]) -> Json:
    """Return an app with the parts of its status that `embed` names."""
    assert service.app is not None
    scheduler = access.scheduler
    app, instances = definition_json(access, service), scheduler.instances.in_group(service.id)
    if "counts" in embed:
        counts = count_tasks(service.app, instances)
        app |= {f"tasks{name.capitalize()}": count for name, count in counts.items()}
    if "deployments" in embed:
        deployment = scheduler.deployments.of_service(service.id)
        app["deployments"] = [{"id": deployment.id}] if deployment else []
    if "tasks" in embed:
        app["tasks"] = [task_json(service, each) for each in instances if shown_launch(each)]
    if "readiness" in embed:
        app["readinessCheckResults"] = readiness_json(scheduler, service.id)
    if "taskStats" in embed:
        app["taskStats"] = task_stats(service, instances, scheduler.now())
    if "lastTaskFailure" in embed and (failure := scheduler.failures.get(service.id)):
        app["lastTaskFailure"] = {
            "appId": service.id,
            "taskId": failure.task_id,
            "slaveId": failure.agent_id,
            "host": failure.host,
            "state": failure.state,
            "message": failure.message,
            "version": failure.revision,
            "timestamp": timestamp(failure.at),
        }
    return app


def readiness_json(scheduler: ServicesScheduler, service_id: str) -> list[Json]:
    """Return the results of an app's readiness checks."""
    service = scheduler.catalog.services.get(service_id)
    checks = service.app.readiness_checks if service and service.app else ()
    return [
        {"name": check.name, "taskId": status.task_id, "ready": status.readiness == Verdict.PASSING}
        for check in checks
        for each in scheduler.instances.in_group(service_id)
        if each.launch and (status := each.launch.status)
    ]
