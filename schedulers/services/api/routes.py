"""The table of routes, and the HTTP statuses of the scheduler's refusals."""

import inspect
from collections.abc import Callable
from typing import Any

from starlette.convertors import PathConvertor, register_url_convertor

from schedulers.sdk.http import HttpError, Request, Route
from schedulers.sdk.http.workloads import workloads_route
from schedulers.services.api import (
    apps,
    deployments,
    extensions,
    groups,
    pods,
    queue,
    server,
    stateful,
    tasks,
    workloads,
)
from schedulers.services.discovery.listing import list_endpoints
from schedulers.services.errors import Conflict, Invalid, Missing
from schedulers.services.scheduler import ServicesScheduler

Handler = Callable[[ServicesScheduler, Request], Any]


class _ServiceId(PathConvertor):
    """A path without a trailing slash, so that `/v2/apps/` and `…/tasks/` find their own routes."""

    regex = ".*[^/]"


class _GroupId(PathConvertor):
    """A slash and a path, or nothing for the root group."""

    regex = "(?:/.*[^/])?"


register_url_convertor("service_id", _ServiceId())
register_url_convertor("group_id", _GroupId())

# The first match counts, so a route with a suffix stands before the one that ends in an id.
HANDLERS: tuple[tuple[str, str, Handler], ...] = (
    ("GET", "/v2/apps", apps.list_apps),
    ("POST", "/v2/apps", apps.create_app),
    ("PUT PATCH", "/v2/apps", apps.update_apps),
    ("POST", "/v2/apps/{id:path}/restart", apps.restart_app),
    ("GET", "/v2/apps/{id:path}/tasks", tasks.list_tasks),
    ("DELETE", "/v2/apps/{id:path}/tasks", tasks.kill_app_tasks),
    ("DELETE", "/v2/apps/{id:path}/tasks/{task}", tasks.kill_task),
    ("GET", "/v2/apps/{id:path}/versions", apps.list_versions),
    ("GET", "/v2/apps/{id:path}/versions/{version}", apps.get_version),
    ("GET", "/v2/apps/{id:service_id}", apps.get_app),
    ("PUT PATCH", "/v2/apps/{id:service_id}", apps.update_app),
    ("DELETE", "/v2/apps/{id:service_id}", apps.delete_app),
    ("GET", "/v2/tasks", tasks.list_tasks),
    ("POST", "/v2/tasks/delete", tasks.kill_listed_tasks),
    ("GET", "/v2/groups{id:group_id}/versions", groups.list_versions),
    ("GET", "/v2/groups{id:group_id}/versions/{version}", groups.get_version),
    ("PUT", "/v2/groups{id:group_id}/versions/{version}", groups.update_group),
    ("GET", "/v2/groups{id:group_id}", groups.get_group),
    ("POST", "/v2/groups{id:group_id}", groups.create_group),
    ("PUT PATCH", "/v2/groups{id:group_id}", groups.update_group),
    ("DELETE", "/v2/groups{id:group_id}", groups.remove_group),
    ("GET", "/v2/pods", pods.list_pods),
    ("POST", "/v2/pods", pods.create_pod),
    ("GET", "/v2/pods/::status", pods.list_statuses),
    ("GET", "/v2/pods/{id:path}::status", pods.get_status),
    ("GET", "/v2/pods/{id:path}::versions", pods.list_versions),
    ("GET", "/v2/pods/{id:path}::versions/{version}", pods.get_version),
    ("DELETE", "/v2/pods/{id:path}::instances", pods.kill_instances),
    ("DELETE", "/v2/pods/{id:path}::instances/{instance}", pods.kill_instance),
    ("GET", "/v2/pods/{id:service_id}", pods.get_pod),
    ("PUT", "/v2/pods/{id:service_id}", pods.update_pod),
    ("DELETE", "/v2/pods/{id:service_id}", pods.delete_pod),
    ("GET", "/v2/deployments", deployments.list_deployments),
    ("DELETE", "/v2/deployments/{deployment}", deployments.delete_deployment),
    ("GET", "/v2/queue", queue.list_queue),
    ("DELETE", "/v2/queue/{id:path}/delay", queue.reset_delay),
    ("GET", "/v2/events", server.stream_events),
    ("GET", "/v2/info", server.get_info),
    ("GET", "/v2/leader", server.get_leader),
    ("GET", "/v2/plugins", server.list_plugins),
    ("GET", "/metrics", server.get_metrics),
    ("POST", "/v2/quorate/apply", extensions.apply),
    ("GET", "/v2/quorate/deployments", extensions.list_deployments),
    ("GET", "/v2/quorate/deployments/{deployment}", extensions.get_deployment),
    ("POST", "/v2/quorate/deployments/{deployment}/promote", extensions.promote_deployment),
    ("GET", "/v2/quorate/discovery", list_endpoints),
    ("GET", "/v2/quorate/services", extensions.list_services),
    ("POST", "/v2/quorate/services/{id:path}/scale", extensions.scale_service),
    ("POST", "/v2/quorate/services/{id:path}/restart", extensions.restart_service),
    ("POST", "/v2/quorate/services/{id:path}/rollback", extensions.roll_back_service),
    ("POST", "/v2/quorate/services/{id:path}/promote", extensions.promote_service),
    ("GET", "/v2/quorate/services/{id:service_id}", extensions.get_service),
    ("DELETE", "/v2/quorate/services/{id:service_id}", extensions.delete_service),
    ("GET", "/v2/quorate/stateful", stateful.list_sets),
    ("POST", "/v2/quorate/stateful", stateful.apply),
    ("POST", "/v2/quorate/stateful/{id:path}::scale", stateful.scale),
    ("POST", "/v2/quorate/stateful/{id:path}::restart", stateful.restart),
    ("POST", "/v2/quorate/stateful/{id:path}::replace", stateful.replace_member),
    ("POST", "/v2/quorate/stateful/{id:path}::run", stateful.run),
    ("POST", "/v2/quorate/stateful/{id:path}::cancel", stateful.cancel),
    ("GET", "/v2/quorate/stateful/{id:service_id}", stateful.get_set),
    ("DELETE", "/v2/quorate/stateful/{id:service_id}", stateful.remove),
)


def _with_statuses(handler: Handler) -> Handler:
    async def handle(scheduler: ServicesScheduler, request: Request) -> Any:
        if request.method not in ("GET", "HEAD"):
            # Kills, rollbacks and removals work in a full store. A request that adds data asks for
            # its room itself, before its first change.
            scheduler.store.require_room({})
        try:
            result = handler(scheduler, request)
            return await result if inspect.isawaitable(result) else result
        except Invalid as error:
            problems = error.all_problems or [error]
            details = [{"path": each.path, "errors": [each.reason]} for each in problems]
            raise HttpError(422, str(error), extra={"details": details}) from None
        except Missing as error:
            raise HttpError(404, str(error)) from None
        except Conflict as error:
            locks = [{"id": each} for each in error.deployments]
            raise HttpError(
                409, str(error), extra={"deployments": locks} if locks else {}
            ) from None

    return handle


ROUTES: list[Route[ServicesScheduler]] = [
    Route(method, path, _with_statuses(handler), checks_access=handler is not server.get_metrics)
    for methods, path, handler in HANDLERS
    for method in methods.split()
]
ROUTES.append(workloads_route(workloads.list_entries))
