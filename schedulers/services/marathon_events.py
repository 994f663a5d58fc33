"""Describe changes of instances and deployments as Marathon's events."""

from collections.abc import Iterator

from protocol.messages.values import TaskReason, TaskStatus, Verdict
from schedulers.sdk import Instance, Launch
from schedulers.services.definitions.decoding import Json
from schedulers.services.deployments import Moment
from schedulers.services.marathon_names import action_json, condition_of, state_of
from schedulers.services.records import Deployment

Event = tuple[str, Json]


def instance_events(before: Instance | None, after: Instance | None) -> Iterator[Event]:
    """Yield the events for each status that is new in `after`."""
    if before is None or after is None or before.launch is None:
        return
    launch = after.launch or after.last
    if launch is None or launch.task_ids != before.launch.task_ids:
        return
    for task_id, status in launch.statuses.items():
        known = before.launch.statuses.get(task_id)
        if status != known:
            yield from _status_events(before, launch, known or TaskStatus(), status)


def _status_events(
    instance: Instance, launch: Launch, known: TaskStatus, status: TaskStatus
) -> Iterator[Event]:
    place = {"slaveId": launch.agent_id, "host": launch.address}
    task = {"appId": instance.group, "taskId": status.task_id, "version": instance.version}
    names = {"instanceId": launch.task_ids[0]}
    run_spec = names | {"runSpecId": instance.group, "runSpecVersion": instance.version}
    if status.state != known.state:
        details = {
            "taskStatus": state_of(status),
            "message": status.message,
            "ports": list(launch.ports.values()),
            "ipAddresses": [],
        }
        yield "status_update_event", task | place | details
        condition = {"condition": condition_of(status), "agentId": launch.agent_id}
        yield "instance_changed_event", run_spec | place | condition
    if status.health not in (known.health, Verdict.UNKNOWN):
        is_healthy = status.health == Verdict.PASSING
        yield "health_status_changed_event", task | names | {"alive": is_healthy}
        yield "instance_health_changed_event", run_spec | {"healthy": is_healthy}
    if status.reason == TaskReason.UNHEALTHY != known.reason:
        yield "failed_health_check_event", task | names
        yield "unhealthy_instance_kill_event", task | names | place | {"reason": status.message}


def deployment_events(deployment: Deployment, moment: Moment) -> Iterator[Event]:
    """Yield the events for the start or the end of a step, or the end of a deployment."""
    root = {"id": "/", "version": deployment.version, "apps": [], "pods": [], "groups": []}
    steps = [{"actions": [action_json(each) for each in step]} for step in deployment.steps]
    plan = {
        "id": deployment.id,
        "version": deployment.version,
        "steps": steps,
        "original": root,
        "target": root,
    }
    step = {
        "plan": plan,
        "currentStep": {"actions": [action_json(each) for each in deployment.current_actions]},
    }
    if moment != "ended":
        yield ("deployment_info" if moment == "step_started" else "deployment_step_success"), step
    elif deployment.outcome == "succeeded":
        yield "deployment_success", {"id": deployment.id, "plan": plan}
    else:
        if deployment.outcome == "failed":
            yield "deployment_step_failure", step
        yield "deployment_failed", {"id": deployment.id, "plan": plan, "reason": deployment.reason}
