"""The handlers below `/v2/quorate/`, which treat apps and pods alike and report outcomes."""

from collections.abc import Callable

from schedulers.sdk.http import HttpError, Request, Response
from schedulers.services.api import status_json
from schedulers.services.api.app_json import complete_json
from schedulers.services.api.permissions import Access
from schedulers.services.api.problems import listing_problems, read_service
from schedulers.services.api.requests import (
    body,
    deploy_plan,
    deployed,
    find_service,
    flag,
    path_id,
    roll_back,
)
from schedulers.services.api.volume_limit import check_volume_limit
from schedulers.services.change import Change, define, delete_group, restart, scaled
from schedulers.services.definitions.common import Count, Part
from schedulers.services.definitions.decoding import Json, convert_part
from schedulers.services.definitions.documents import read_documents
from schedulers.services.definitions.group import GroupTree
from schedulers.services.errors import Conflict, Missing
from schedulers.services.feasibility import find_obstacles
from schedulers.services.omitted_counts import keep_service_counts
from schedulers.services.planning import Plan
from schedulers.services.records import Deployment, timestamp
from schedulers.services.scheduler import ServicesScheduler
from schedulers.services.versions import find_version, versions_of


class Scale(Part, frozen=True):
    instances: Count


async def apply(scheduler: ServicesScheduler, request: Request) -> Response | Json:
    """Deploy whole definitions, or with `dryRun` only report the steps and the obstacles."""
    document, is_dry = body(request), flag(request, "dryRun")
    with listing_problems(document, read_service):
        tree = read_documents(document)
        await scheduler.refresh_agents()
        keep_service_counts(tree, document, scheduler.catalog.services)
        change = define(scheduler.catalog, tree)
        plan = Access(scheduler, request).plan(change)
    report: Json = {"steps": status_json.plan_steps(scheduler, plan), "warnings": plan.warnings}
    if is_dry:
        scheduler.storage.require_for_plan(plan, is_dry=True)
        obstacles = [
            {"id": each.service_id or None, "reason": each.reason}
            for each in find_obstacles(scheduler, plan)
        ]
        return report | {
            "obstacles": obstacles,
            "conflicts": scheduler.deployments.conflicts(plan.services),
            "roles": _roles_by_path(scheduler, tree),
        }
    deployment = _start(scheduler, request, change, plan)
    return deployed(
        deployment, 200, report | {"deploymentId": deployment.id, "version": deployment.version}
    )


def _roles_by_path(scheduler: ServicesScheduler, tree: GroupTree) -> dict[str, str]:
    """Return the role that each app and pod will have, by its path in the request."""
    roles, found = scheduler.roles, {}
    for service_id, given in tree.services.items():
        old = scheduler.catalog.services.get(service_id)
        stored = roles.assign(given, old.definition if old else None)
        found[tree.paths[service_id]] = roles.of(stored)
    return found


def list_deployments(scheduler: ServicesScheduler, request: Request) -> Json:
    """List the running and the recently ended deployments, newest first."""
    deployments = [*scheduler.deployments.running.values(), *scheduler.deployments.ended.values()]
    deployments = list(filter(Access(scheduler, request).sees_deployment, deployments))
    deployments.sort(key=lambda each: each.version, reverse=True)
    return {
        "deployments": [status_json.deployment_summary(scheduler, each) for each in deployments]
    }


def get_deployment(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return the progress or the outcome of a deployment."""
    return status_json.deployment_status(scheduler, _find_deployment(scheduler, request))


def promote_deployment(scheduler: ServicesScheduler, request: Request) -> Response:
    """Continue a deployment past the canaries of its running step."""
    deployment = _find_deployment(scheduler, request)
    access = Access(scheduler, request)
    access.require_for_deployment("run", deployment)
    scheduler.deployments.promote(deployment)
    access.audit_deployment("run", "promote", deployment)
    return deployed(deployment)


def list_services(scheduler: ServicesScheduler, request: Request) -> Json:
    """List all apps and pods with their states."""
    services = Access(scheduler, request).services()
    return {"services": [status_json.service_summary(scheduler, each) for each in services]}


def get_service(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return an app or a pod with its definition, versions, instances and last failure."""
    service = find_service(scheduler, request)
    instances, failure = (
        scheduler.instances.in_group(service.id),
        scheduler.failures.get(service.id),
    )
    return status_json.service_summary(scheduler, service) | {
        "frameworkId": scheduler.framework_id,
        "definition": complete_json(Access(scheduler, request), service),
        "versions": [each.version for each in versions_of(scheduler.catalog, service.id)],
        "members": [status_json.instance_status(scheduler, service, each) for each in instances],
        "lastFailure": failure
        and {"taskId": failure.task_id, "message": failure.message, "at": timestamp(failure.at)},
    }


def delete_service(scheduler: ServicesScheduler, request: Request) -> Response:
    """Delete an app, a pod, or a group other than the root."""
    member = path_id(request)
    if member in scheduler.catalog.groups and member != "/":
        change = delete_group(scheduler.catalog, member)
    else:
        change = Change({find_service(scheduler, request).id: None})
    return deployed(_start(scheduler, request, change, _plan(scheduler, request, change)))


async def scale_service(scheduler: ServicesScheduler, request: Request) -> Response:
    """Set the number of instances."""
    count = convert_part(body(request), Scale).instances

    def make_change() -> Change:
        service = find_service(scheduler, request)
        return Change({service.id: scaled(service.definition, count)})

    return await _deploy(scheduler, request, make_change)


async def restart_service(scheduler: ServicesScheduler, request: Request) -> Response:
    """Replace all instances in a rolling update."""
    return await _deploy(scheduler, request, lambda: restart(find_service(scheduler, request)))


async def roll_back_service(scheduler: ServicesScheduler, request: Request) -> Response:
    """Deploy `version`; or reverse the running deployment; or deploy the previous configuration."""
    service_id, version = path_id(request), request.query_params.get("version")
    if not version and (running := scheduler.deployments.of_service(service_id)):
        Access(scheduler, request).require_for_rollback(running)  # The refusal names services.
        check_volume_limit(scheduler, request, scheduler.deployments.originals(running))
        return deployed(roll_back(scheduler, request, running))

    def make_change() -> Change:
        service = find_service(scheduler, request)
        Access(scheduler, request).require("run", service)
        current = service.definition
        if version:
            return Change(
                {service_id: find_version(scheduler.catalog, service_id, version).definition}
            )
        rejected = {
            each.version
            for each in scheduler.deployments.ended.values()
            if each.outcome == "failed" or each.rollback_id
        }
        for each in versions_of(scheduler.catalog, service_id):
            earlier = scaled(each.definition, current.instances)
            if earlier != current and each.version not in rejected:
                return Change({service_id: earlier})
        raise Conflict(f"{service_id} has no earlier configuration to roll back to")

    return await _deploy(scheduler, request, make_change, skips_canaries=True)


def promote_service(scheduler: ServicesScheduler, request: Request) -> Response:
    """Continue the update of one service past its canaries."""
    service = find_service(scheduler, request)
    access = Access(scheduler, request)
    access.require("run", service)
    if (deployment := scheduler.deployments.of_service(service.id)) is None:
        raise Conflict(f"{service.id} is not being deployed, so it has no canaries to promote")
    scheduler.deployments.promote(deployment, service.id)
    access.caller.audit("run", access.role_of(service), f"promote {service.id}")
    return deployed(deployment)


async def _deploy(
    scheduler: ServicesScheduler,
    request: Request,
    make_change: Callable[[], Change],
    *,
    skips_canaries: bool = False,
) -> Response:
    """Deploy a change. It is built after the only wait, so that no other request comes between."""
    if not flag(request, "force"):
        await scheduler.refresh_agents()
    change = make_change()
    plan = _plan(scheduler, request, change)
    plan.skips_canaries = skips_canaries
    steps = status_json.plan_steps(scheduler, plan)
    deployment = _start(scheduler, request, change, plan)
    content = {"deploymentId": deployment.id, "version": deployment.version, "steps": steps}
    return deployed(deployment, 200, content)


def _plan(scheduler: ServicesScheduler, request: Request, change: Change) -> Plan:
    if flag(request, "dryRun"):
        raise HttpError(400, "this route has no dryRun; use POST /v2/quorate/apply?dryRun=true")
    return Access(scheduler, request).plan(change)


def _start(
    scheduler: ServicesScheduler, request: Request, change: Change, plan: Plan
) -> Deployment:
    """Start a deployment with the safeguards that Marathon's own routes do not have."""
    check_volume_limit(scheduler, request, plan.services)
    plan.has_deadline = True
    return deploy_plan(scheduler, request, change, plan)


def _find_deployment(scheduler: ServicesScheduler, request: Request) -> Deployment:
    deployments, wanted = scheduler.deployments, request.path_params["deployment"]
    if (found := deployments.running.get(wanted) or deployments.ended.get(wanted)) is None:
        raise Missing(f"the deployment {wanted} does not exist, or ended too long ago")
    Access(scheduler, request).require_for_deployment("view", found)
    return found
