"""The handlers of `/v2/deployments`."""

from schedulers.sdk.http import Request, Response
from schedulers.services.api.app_json import readiness_json
from schedulers.services.api.permissions import Access
from schedulers.services.api.requests import deployed, flag, roll_back
from schedulers.services.definitions.decoding import Json
from schedulers.services.errors import Missing
from schedulers.services.marathon_names import action_json
from schedulers.services.records import Deployment
from schedulers.services.scheduler import ServicesScheduler


def list_deployments(scheduler: ServicesScheduler, request: Request) -> list[Json]:
    """List the running deployments."""
    visible = filter(
        Access(scheduler, request).sees_deployment, scheduler.deployments.running.values()
    )
    return [_deployment_json(scheduler, each) for each in visible]


def delete_deployment(scheduler: ServicesScheduler, request: Request) -> Response:
    """Roll a deployment back, or with `force` only cancel it."""
    deployment_id = request.path_params["deployment"]
    if (deployment := scheduler.deployments.running.get(deployment_id)) is None:
        raise Missing(f"DeploymentPlan {deployment_id} does not exist")
    if flag(request, "force"):
        access = Access(scheduler, request)
        access.require_for_deployment("run", deployment)
        access.audit_deployment("run", "cancel", deployment)
        scheduler.deployments.cancel(deployment)
        return Response(status_code=202)
    return deployed(roll_back(scheduler, request, deployment))


def _deployment_json(scheduler: ServicesScheduler, deployment: Deployment) -> Json:
    return {
        "id": deployment.id,
        "version": deployment.version,
        "affectedApps": [each.service_id for each in deployment.actions if not each.is_pod],
        "affectedPods": [each.service_id for each in deployment.actions if each.is_pod],
        "steps": [{"actions": list(map(action_json, step))} for step in deployment.steps],
        "currentActions": [
            action_json(each)
            | {"readinessCheckResults": readiness_json(scheduler, each.service_id)}
            for each in scheduler.deployments.unfinished(deployment)
        ],
        "currentStep": deployment.step + 1,
        "totalSteps": len(deployment.steps),
    }
