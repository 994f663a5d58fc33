"""The handlers that list and kill the tasks of apps."""

from collections.abc import Iterable, Sequence

from schedulers.sdk import Instance
from schedulers.sdk.http import HttpError, PlainTextResponse, Request, Response, json_response
from schedulers.services.api.permissions import Access
from schedulers.services.api.requests import body, deployed, find_service, flag, path_id
from schedulers.services.api.task_json import shown_launch, task_json
from schedulers.services.definitions import ids
from schedulers.services.definitions.common import Part
from schedulers.services.definitions.decoding import Json, convert_part
from schedulers.services.errors import Missing
from schedulers.services.records import Service
from schedulers.services.scheduler import ServicesScheduler

STATES = {"running": ("TASK_RUNNING",), "staging": ("TASK_STAGING", "TASK_STARTING")}


class TaskIds(Part, frozen=True):
    ids: tuple[str, ...]


def list_tasks(scheduler: ServicesScheduler, request: Request) -> Response:
    """List the tasks of one app, of `GROUP/*` or of all apps, as JSON or as text for proxies."""
    app_id = path_id(request) if "id" in request.path_params else "/*"
    if app_id.endswith("/*"):
        members = Access(scheduler, request).services(scheduler.catalog.below(ids.parent(app_id)))
        apps = [each for each in members if each.app]
    else:
        apps = [find_service(scheduler, request, "app")]
    if request.headers.get("accept", "").startswith("text/plain"):
        return PlainTextResponse("".join(_lines(scheduler, apps)))
    tasks = [task_json(app, each) for app in apps for each in _instances(scheduler, app.id)]
    if wanted := request.query_params.getlist("status") + request.query_params.getlist("status[]"):
        states = {state for each in wanted for state in STATES.get(each.lower(), ())}
        tasks = [each for each in tasks if each["state"] in states]
    return json_response({"tasks": tasks})


def kill_app_tasks(scheduler: ServicesScheduler, request: Request) -> Response | Json:
    """Kill all tasks of an app, or those on the host that `host` names."""
    app, host = find_service(scheduler, request, "app"), request.query_params.get("host")
    instances = [
        each
        for each in _instances(scheduler, app.id)
        if (launch := shown_launch(each)) and host in (None, "*", launch.hostname, launch.address)
    ]
    tasks = [task_json(app, each) for each in instances]
    return _kill(scheduler, request, instances) or {"tasks": tasks}


def kill_task(scheduler: ServicesScheduler, request: Request) -> Response | Json:
    """Kill one task of an app."""
    app = find_service(scheduler, request, "app")
    (instance,) = find_instances(
        scheduler.instances.in_group(app.id), [request.path_params["task"]]
    )
    task = task_json(app, instance)
    return _kill(scheduler, request, [instance]) or {"task": task}


def kill_listed_tasks(scheduler: ServicesScheduler, request: Request) -> Response | Json:
    """Kill the tasks with these ids, and ignore the ids of tasks that have ended."""
    wanted, services = set(convert_part(body(request), TaskIds).ids), scheduler.catalog.services
    found = [
        (service, each)
        for each in scheduler.instances.values()
        if (launch := shown_launch(each)) and launch.task_ids[0] in wanted
        if (service := services.get(each.group)) and service.app
    ]
    tasks = [task_json(*each) for each in found]
    return _kill(scheduler, request, [each for _, each in found]) or {"tasks": tasks}


def find_instances(instances: Iterable[Instance], task_ids: Sequence[str]) -> list[Instance]:
    """Return the instance whose first task has each id. Raises: Missing."""
    known = {launch.task_ids[0]: each for each in instances if (launch := shown_launch(each))}
    if unknown := [each for each in task_ids if each not in known]:
        raise Missing(f"Task '{unknown[0]}' does not exist")
    return [known[each] for each in dict.fromkeys(task_ids)]


def kill(scheduler: ServicesScheduler, request: Request, instances: list[Instance]) -> None:
    """Kill the instances, and with the parameter `wipe` delete their volumes. Raises: HttpError."""
    access, wipes = Access(scheduler, request), flag(request, "wipe")
    access.require_for_kill(instances, wipes=wipes)
    access.audit_kill("wipe" if wipes else "kill", instances)
    scheduler.kill(instances, wipes=wipes)


def _kill(
    scheduler: ServicesScheduler, request: Request, instances: list[Instance]
) -> Response | None:
    """Kill the instances, and return a response if that started a deployment."""
    scales, wipes = flag(request, "scale"), flag(request, "wipe")
    if scales and wipes:
        raise HttpError(400, "scale and wipe cannot both be true")
    if not scales:
        kill(scheduler, request, instances)
        return None
    access = Access(scheduler, request)
    access.require_for_kill(instances, wipes=False)
    deployment = scheduler.kill_and_scale(instances, is_forced=flag(request, "force"))
    access.audit_kill("kill and scale down", instances)
    return deployed(deployment)


def _instances(scheduler: ServicesScheduler, app_id: str) -> list[Instance]:
    return [each for each in scheduler.instances.in_group(app_id) if shown_launch(each)]


def _lines(scheduler: ServicesScheduler, apps: list[Service]) -> Iterable[str]:
    for app in apps:
        for endpoint in scheduler.endpoints.of(app.id):
            backends = (f"{each.address}:{each.port}" for each in endpoint.backends)
            name = app.id.strip("/").replace("/", "_")
            yield "\t".join([name, str(endpoint.service_port), *backends]) + "\n"
