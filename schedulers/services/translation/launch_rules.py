"""Refuse a new definition whose tasks the SDK or the masters would refuse later."""

from dataclasses import replace

from protocol.messages.values import Mount
from protocol.model.container_validation import validate_mount_paths
from schedulers.sdk import InstanceSpec
from schedulers.sdk.template import find_problems
from schedulers.sdk.validation import checked_spec
from schedulers.services.definitions.app import App
from schedulers.services.definitions.pod import Pod
from schedulers.services.errors import Invalid, located

APP_FIELDS = {
    "command": "cmd",
    "image": "container/docker/image",
    "limits": "resourceLimits",
    "uris": "fetch",
    "killGrace": "taskKillGracePeriodSeconds",
}
CONTAINER_FIELDS = {
    "command": "exec/command",
    "env": "environment",
    "limits": "resourceLimits",
    "uris": "artifacts",
    "killGrace": "lifecycle/killGracePeriodSeconds",
}


def check_spec(spec: InstanceSpec) -> None:
    """Apply the SDK's rules, such as the limit for the sum of sizes. Raises: Invalid."""
    try:
        checked_spec(spec, None)
    except ValueError as error:
        raise Invalid("", str(error)) from None


def check_tasks(definition: App | Pod, spec: InstanceSpec) -> None:
    """Apply the masters' rules to the tasks of a definition's spec. Raises: Invalid."""
    is_app = isinstance(definition, App)
    mounts = tuple(Mount(each.path, each.path) for each in spec.volumes)
    for index, task in enumerate(spec.tasks):
        with located("" if is_app else f"/containers({index})"):
            for error in find_problems(task, APP_FIELDS if is_app else CONTAINER_FIELDS):
                raise Invalid(f"/{error.field}", error.problem)
            if reason := validate_mount_paths(replace(task, volumes=mounts)):
                raise Invalid("/hostPaths", reason)
