"""The environment variables that Marathon gives to tasks. A change of them restarts nothing."""

import dataclasses
import re
from collections.abc import Iterator

from msgspec.structs import replace

from protocol.messages.values import TaskDescription, Variable
from schedulers.sdk import InstanceSpec, Launch
from schedulers.services.definitions.app import App
from schedulers.services.definitions.pod import Pod
from schedulers.services.translation.task_parts import UNITS

LABELS_MAX = 128
LABEL_CHARACTERS_MAX = 512  # Marathon leaves out longer labels too.
CONTAINER_ID = "MARATHON_CONTAINER_ID"  # Only the tasks of pods have it.


def describe_service(spec: InstanceSpec, definition: App | Pod, revision: str) -> InstanceSpec:
    """Return the spec with its version, and with the variables that describe the service."""
    labels = {
        _variable_name(name): value
        for name, value in sorted(definition.labels.items())[:LABELS_MAX]
        if max(len(name), len(value)) <= LABEL_CHARACTERS_MAX and "\0" not in value
    }
    shared = {
        "MARATHON_APP_ID": definition.id,
        "MARATHON_APP_VERSION": revision,
        "MARATHON_APP_LABELS": " ".join(labels),
        **{f"MARATHON_APP_LABEL_{name}": value for name, value in labels.items()},
    }
    tasks = []
    for index, task in enumerate(spec.tasks):
        own = {}
        if isinstance(definition, Pod):
            own[CONTAINER_ID] = definition.containers[index].name
        elif task.container.image.name:
            own["MARATHON_APP_DOCKER_IMAGE"] = task.container.image.name
        owner = "CONTAINER" if isinstance(definition, Pod) else "APP"
        for name, unit in UNITS.items():
            amount = task.resources.scalars.get(name, 0) / unit
            own[f"MARATHON_{owner}_RESOURCE_{name.upper()}"] = str(
                int(amount) if name == "gpus" else amount
            )
        tasks.append(_with_defaults(task, shared | own))
    return replace(spec, tasks=tuple(tasks), version=revision)


def describe_launch(task: TaskDescription, spec: InstanceSpec, launch: Launch) -> TaskDescription:
    """Return the task with the variables that depend on its id and its host ports."""
    is_pod = any(each.name == CONTAINER_ID for each in task.environment)
    variables = dict(_port_variables(spec, launch, is_pod=is_pod))
    return _with_defaults(task, variables | {"MESOS_TASK_ID": task.task_id})


def _port_variables(
    spec: InstanceSpec, launch: Launch, *, is_pod: bool
) -> Iterator[tuple[str, str]]:
    for port in spec.ports:
        number = str(launch.ports[port.name])
        if is_pod:
            name, inside = _variable_name(port.name), str(port.container_port or number)
            yield f"ENDPOINT_{name}", inside
            yield f"EP_CONTAINER_{name}", inside
            yield f"EP_HOST_{name}", number
        elif port.container_port:
            yield f"PORT_{port.container_port}", number


def _variable_name(name: str) -> str:
    return re.sub(r"[^A-Z0-9]", "_", name.upper())


def _with_defaults(task: TaskDescription, defaults: dict[str, str]) -> TaskDescription:
    taken = {each.name for each in task.environment}
    added = (Variable(name, value) for name, value in defaults.items() if name not in taken)
    return dataclasses.replace(task, environment=(*task.environment, *added))
