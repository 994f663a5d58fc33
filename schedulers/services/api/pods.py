"""The handlers of `/v2/pods`."""

from schedulers.sdk.http import Request, Response
from schedulers.services.api.app_json import definition_json
from schedulers.services.api.permissions import Access
from schedulers.services.api.pod_json import instance_json, status_json
from schedulers.services.api.requests import (
    DEPLOYMENT_HEADER,
    body,
    deploy,
    deploy_now,
    deployed,
    find_service,
    path_id,
    with_id,
)
from schedulers.services.api.tasks import find_instances, kill
from schedulers.services.change import Change
from schedulers.services.definitions.decoding import Json, convert_part
from schedulers.services.definitions.pod import read_pod
from schedulers.services.errors import Conflict
from schedulers.services.records import Service
from schedulers.services.scheduler import ServicesScheduler
from schedulers.services.versions import find_version, versions_of


def list_pods(scheduler: ServicesScheduler, request: Request) -> list[Json]:
    """List the definitions of all pods."""
    access = Access(scheduler, request)
    return [definition_json(access, each) for each in access.services() if each.pod]


def list_statuses(scheduler: ServicesScheduler, request: Request) -> list[Json]:
    """List the statuses of all pods."""
    access = Access(scheduler, request)
    return [status_json(access, each) for each in access.services() if each.pod]


def get_pod(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return a pod's definition."""
    return definition_json(Access(scheduler, request), _find(scheduler, request))


def get_status(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return a pod's status."""
    return status_json(Access(scheduler, request), _find(scheduler, request))


async def create_pod(scheduler: ServicesScheduler, request: Request) -> Response:
    """Create a pod."""
    pod = read_pod(body(request))

    def make_change() -> Change:
        if pod.id in scheduler.catalog.services:
            raise Conflict(f"An app or pod with id [{pod.id}] already exists; use PUT to change it")
        return Change({pod.id: pod})

    deployment = await deploy(scheduler, request, make_change)
    _publish(scheduler, request, "pod_created_event", scheduler.catalog.services[pod.id])
    return deployed(
        deployment,
        201,
        definition_json(Access(scheduler, request), scheduler.catalog.services[pod.id]),
    )


async def update_pod(scheduler: ServicesScheduler, request: Request) -> Response:
    """Replace a pod's definition, or create the pod."""
    pod = read_pod(with_id(body(request), path_id(request)))
    deployment = await deploy(scheduler, request, lambda: Change({pod.id: pod}))
    _publish(scheduler, request, "pod_updated_event", scheduler.catalog.services[pod.id])
    return deployed(
        deployment,
        200,
        definition_json(Access(scheduler, request), scheduler.catalog.services[pod.id]),
    )


def delete_pod(scheduler: ServicesScheduler, request: Request) -> Response:
    """Stop a pod's instances, and delete the pod and its volumes."""
    pod = _find(scheduler, request)
    deployment = deploy_now(scheduler, request, Change({pod.id: None}))
    _publish(scheduler, request, "pod_deleted_event", pod)
    return Response(status_code=202, headers={DEPLOYMENT_HEADER: deployment.id})


def list_versions(scheduler: ServicesScheduler, request: Request) -> list[str]:
    """List a pod's versions, newest first."""
    return [each.version for each in versions_of(scheduler.catalog, _find(scheduler, request).id)]


def get_version(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return one version of a pod."""
    pod_id, version = _find(scheduler, request).id, request.path_params["version"]
    return definition_json(
        Access(scheduler, request), find_version(scheduler.catalog, pod_id, version)
    )


def kill_instance(scheduler: ServicesScheduler, request: Request) -> Json:
    """Kill one instance of a pod."""
    return _kill(scheduler, request, [request.path_params["instance"]])[0]


def kill_instances(scheduler: ServicesScheduler, request: Request) -> list[Json]:
    """Kill the instances whose ids the body lists."""
    return _kill(scheduler, request, convert_part(body(request), list[str]))


def _kill(scheduler: ServicesScheduler, request: Request, instance_ids: list[str]) -> list[Json]:
    pod = _find(scheduler, request)
    instances = find_instances(scheduler.instances.in_group(pod.id), instance_ids)
    statuses = [instance_json(scheduler, each) for each in instances]
    kill(scheduler, request, instances)
    return statuses


def _find(scheduler: ServicesScheduler, request: Request) -> Service:
    return find_service(scheduler, request, "pod")


def _publish(scheduler: ServicesScheduler, request: Request, kind: str, pod: Service) -> None:
    client = request.client.host if request.client else ""
    roles = [scheduler.catalog.role_of(pod)]
    scheduler.events.publish(kind, {"clientIp": client, "uri": request.scope["path"]}, roles)
