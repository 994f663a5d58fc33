"""Builds the native tasks with which a Mesos executor and its tasks are launched.

The executor's `execution.data` holds a `Setup`. The `opaque` field of each of its tasks holds the
TaskInfo in v1 JSON form, and the `execution.data` of a member of a task group a `GroupMarker`.
"""

from dataclasses import replace
from typing import Any

import msgspec

from protocol.messages.values import Execution, TaskDescription
from protocol.model.task import RUNTIME_PYTHON

# With -I, the shim ignores the PYTHONPATH and the files that are meant for the executor.
SHIM = (RUNTIME_PYTHON, "-I", "-m", "quorate.gateway.mesos.executor")


class Setup(msgspec.Struct, frozen=True):
    """The content of the executor's SUBSCRIBED event, in v1 JSON form."""

    executor_info: dict[str, Any]
    framework_info: dict[str, Any]
    agent_info: dict[str, Any]


class GroupMarker(msgspec.Struct, frozen=True):
    """Identifies the tasks that the executor receives in one LAUNCH_GROUP event."""

    group: str
    size: int


def wrap_executor(
    description: TaskDescription,
    executor_info: dict[str, Any],
    framework_info: dict[str, Any],
    agent_info: dict[str, Any],
) -> TaskDescription:
    """Return a native executor that runs the command of `description` under the shim.

    `framework_info` and `agent_info` must have their `id`.

    Raises: ValueError if the description has no command.
    """
    if not any(description.command[:1]):
        raise ValueError("the executor has no command; set command.value in its ExecutorInfo")
    executor_info = {**executor_info, "framework_id": framework_info["id"]}
    setup = msgspec.json.encode(Setup(executor_info, framework_info, agent_info))
    image = description.container.image
    image = replace(image, ignores_entrypoint=bool(image.name))
    return replace(
        description,
        command=(*SHIM, *description.command),
        container=replace(description.container, image=image, has_runtime=True),
        execution=Execution(is_executor=True, data=setup),
    )


def group_marker(group_id: str, size: int) -> bytes:
    """Return the `execution.data` for each of the `size` tasks of a group."""
    return msgspec.json.encode(GroupMarker(group_id, size))
