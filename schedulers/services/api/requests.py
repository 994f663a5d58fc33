"""Read the parts of a request that the handlers share, and start deployments for them."""

from collections.abc import Callable
from typing import Any, Literal

from schedulers.sdk.http import HttpError, Request, Response, json_response, read_json
from schedulers.services.api.permissions import Access
from schedulers.services.change import Change
from schedulers.services.definitions import ids
from schedulers.services.definitions.decoding import Json, fields_of
from schedulers.services.errors import Invalid, Missing
from schedulers.services.planning import Plan
from schedulers.services.records import Deployment, Service
from schedulers.services.scheduler import ServicesScheduler

DEPLOYMENT_HEADER = "Marathon-Deployment-Id"
VALUES_MAX = 100_000  # in one request. Reading them blocks the event loop.


def flag(request: Request, name: str, *, default: bool = False) -> bool:
    """Return a boolean query parameter. Raises: HttpError."""
    text = request.query_params.get(name, str(default)).lower()
    if text not in ("true", "false"):
        raise HttpError(400, f"the parameter {name} must be true or false, not {text[:40]!r}")
    return text == "true"


def body(request: Request) -> Any:
    """Return the request's parsed JSON. Raises: HttpError, Invalid."""
    document: Any = read_json(request)
    count, containers = 0, [document] if isinstance(document, dict | list) else []
    while containers:
        if (count := count + len(container := containers.pop())) > VALUES_MAX:
            raise Invalid("/", f"one request may have at most {VALUES_MAX} JSON values; split it")
        values = container.values() if isinstance(container, dict) else container
        containers += (each for each in values if isinstance(each, dict | list))
    return document


def path_id(request: Request) -> str:
    """Return the canonical form of the id in the request's path."""
    return ids.absolute(request.path_params.get("id", ""))


def find_service(
    scheduler: ServicesScheduler,
    request: Request,
    kind: Literal["app", "pod", ""] = "",
    service_id: str = "",
) -> Service:
    """Return an app or a pod that the caller may see. The id defaults to that in the path.

    Raises: Missing, HttpError.
    """
    service_id = service_id or path_id(request)
    service = scheduler.catalog.services.get(service_id)
    if service is None or (kind and getattr(service, kind) is None):
        raise Missing(f"{kind.capitalize() or 'Service'} '{service_id}' does not exist")
    Access(scheduler, request).require("view", service)
    return service


def with_id(document: object, service_id: str) -> Json:
    """Return a definition with the id from the request's path. Raises: Invalid."""
    fields = fields_of(document)
    given = fields.get("id", service_id)
    bases = (ids.ROOT, ids.parent(service_id))
    if not isinstance(given, str) or all(ids.absolute(given, base) != service_id for base in bases):
        raise Invalid("/id", f"it differs from the id {service_id} in the request's path")
    return fields | {"id": service_id}


def requested_version(fields: Json) -> str | None:
    """Return the version to roll back to, if the request holds nothing else but an id."""
    return str(fields["version"]) if fields.keys() - {"id"} == {"version"} else None


async def deploy(
    scheduler: ServicesScheduler, request: Request, make_change: Callable[[], Change]
) -> Deployment:
    """Deploy a change. It is built after the only wait, so that no other request comes between."""
    if not flag(request, "force"):
        await scheduler.refresh_agents()
    return deploy_now(scheduler, request, make_change())


def deploy_now(scheduler: ServicesScheduler, request: Request, change: Change) -> Deployment:
    """Deploy a change without updating the list of agents first."""
    if flag(request, "dryRun"):
        raise HttpError(400, "this route has no dryRun; use POST /v2/quorate/apply?dryRun=true")
    return deploy_plan(scheduler, request, change, Access(scheduler, request).plan(change))


def deploy_plan(
    scheduler: ServicesScheduler, request: Request, change: Change, plan: Plan
) -> Deployment:
    """Deploy and audit a plan that `Access.plan` has just returned."""
    before = {each: scheduler.catalog.services.get(each) for each in plan.services}
    deployment = scheduler.deploy(change, is_forced=flag(request, "force"), plan=plan)
    Access(scheduler, request).audit_plan(plan, before)
    return deployment


def roll_back(scheduler: ServicesScheduler, request: Request, deployment: Deployment) -> Deployment:
    """Reverse a running deployment, and return the deployment that does so."""
    access = Access(scheduler, request)
    access.require_for_rollback(deployment)
    access.audit_deployment("run", "roll back", deployment)
    return scheduler.deployments.roll_back(deployment)


def deployed(deployment: Deployment, status: int = 200, content: Any = None) -> Response:
    """Return the response to a change: `content`, or else the deployment's id and version."""
    if content is None:
        content = {"deploymentId": deployment.id, "version": deployment.version}
    return json_response(content, status, {DEPLOYMENT_HEADER: deployment.id})
