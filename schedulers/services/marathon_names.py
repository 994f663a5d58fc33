"""Marathon's names for task states and deployment actions."""

from protocol.messages.values import TaskState, TaskStatus
from schedulers.services.definitions.decoding import Json
from schedulers.services.records import Action

# Marathon has no action that leaves the instances alone, and scaling is the closest one.
_VERBS = {
    "start": "Start",
    "scale": "Scale",
    "update": "Scale",
    "restart": "Restart",
    "stop": "Stop",
}


def state_of(status: TaskStatus | None) -> str:
    """Return a state such as `TASK_RUNNING`. A task without a status is staging."""
    return f"TASK_{(status.state if status else TaskState.STAGING).name}"


def condition_of(status: TaskStatus | None) -> str:
    """Return a condition such as `Running`."""
    return state_of(status).removeprefix("TASK_").capitalize()


def action_json(action: Action) -> Json:
    """Return an action as deployments list it."""
    if action.is_pod:
        return {"action": f"{_VERBS[action.kind]}Pod", "pod": action.service_id}
    return {"action": f"{_VERBS[action.kind]}Application", "app": action.service_id}
