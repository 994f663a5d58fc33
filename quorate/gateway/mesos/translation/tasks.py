"""Translate TaskInfo and ExecutorInfo. The native task stores the original in `opaque`."""

import math
import shlex
from collections.abc import Iterable
from dataclasses import replace

from protocol.messages.values import (
    Discovery,
    Execution,
    Mount,
    ServicePort,
    TaskDescription,
)
from protocol.model.bounds import NAME_CHARACTERS_MAX
from protocol.model.description import SERVICE_PORTS_MAX
from protocol.model.ids import check_id
from protocol.parsing.addresses import PORT_MAX
from protocol.resources import AMOUNT_MAX, Resources
from quorate.gateway.mesos.translation.checks import read_checks
from quorate.gateway.mesos.translation.commands import (
    SHELL,
    list_variables,
    read_arguments,
    read_environment,
    read_uris,
)
from quorate.gateway.mesos.translation.containers import read_container, read_entrypoint
from quorate.gateway.mesos.translation.ids import decode_id, is_shortened
from quorate.gateway.mesos.translation.reservations import find_volume
from quorate.gateway.mesos.translation.resources import (
    is_volume,
    read_amount,
    read_resources,
    read_volume,
    write_resources,
)
from quorate.gateway.mesos.translation.values import (
    Message,
    pack,
    read_duration,
    read_id,
    read_listed_labels,
    unpack,
    write_id,
    write_labels,
)


def read_command_task(task: Message, native_id: str, volumes: Iterable[str]) -> TaskDescription:
    """Translate a TaskInfo with a command. `volumes` are the native ids of the offered volumes."""
    return replace(
        _read_process(task, native_id, volumes), checks=read_checks(task), **_read_policies(task)
    )


def read_executor_task(task: Message, native_id: str, execution: Execution) -> TaskDescription:
    """Translate a TaskInfo for the custom executor that `execution` names."""
    return TaskDescription(
        task_id=native_id,
        name=_read_name(task),
        resources=read_resources(task.get("resources", ())),
        labels=read_listed_labels(task),
        discovery=_read_discovery(task.get("discovery", {})),
        execution=execution,
        opaque=pack(task),
        **_read_policies(task),
    )


def read_executor(executor: Message, native_id: str, volumes: Iterable[str]) -> TaskDescription:
    """Translate an ExecutorInfo into a task that runs its command, still without the shim."""
    grace_ns = read_duration(executor, "shutdown_grace_period")
    return replace(_read_process(executor, native_id, volumes), kill_grace_ns=grace_ns)


def read_mounts(resources: Iterable[Message], volumes: Iterable[str]) -> tuple[Mount, ...]:
    mounts = []
    for volume in map(read_volume, filter(is_volume, resources)):
        if not (name := find_volume(volume.persistence_id, volumes)):
            raise ValueError(f"the offers do not contain volume {volume.persistence_id[:140]!r}")
        mounts.append(Mount(name, volume.container_path, volume.is_read_only))
    return tuple(mounts)


def task_id_of(description: TaskDescription) -> str:
    """Return the Mesos id of a task, or the executor id if the task is an executor."""
    if is_shortened(description.task_id):
        field = "executor_id" if description.execution.is_executor else "task_id"
        return read_id(unpack(description.opaque), field) or description.task_id
    return decode_id(description.task_id)


def executor_id_of(description: TaskDescription) -> str:
    """Return the Mesos id of a task's custom executor, or "" if the task runs a command."""
    native_id = description.execution.executor
    if is_shortened(native_id):
        return read_id(unpack(description.opaque).get("executor", {}), "executor_id") or native_id
    return decode_id(native_id)


def write_task_info(description: TaskDescription, agent_id: str) -> Message:
    """Return the TaskInfo that a Mesos framework sent, or an equivalent for a native task."""
    if "task_id" in (original := unpack(description.opaque)):
        return original
    identity = {"task_id": write_id(decode_id(description.task_id)), "agent_id": write_id(agent_id)}
    return identity | _write_process(description)


def write_executor_info(description: TaskDescription, framework_id: str) -> Message:
    """Return the ExecutorInfo that a Mesos framework sent, or an equivalent for a native one."""
    info = unpack(description.opaque)
    if "executor_id" not in info:
        executor_id = write_id(decode_id(description.task_id))
        info = {"executor_id": executor_id, "type": "CUSTOM", **_write_process(description)}
    return info | {"framework_id": write_id(framework_id)}


def _read_process(info: Message, native_id: str, volumes: Iterable[str]) -> TaskDescription:
    """Translate the fields that TaskInfo and ExecutorInfo have in common."""
    command, container = info.get("command", {}), info.get("container", {})
    resources = info.get("resources", ())
    is_docker, entrypoint = container.get("type") == "DOCKER", read_entrypoint(container)
    # Docker passes a command without a shell to the image's entry point.
    has_program = "value" in command and (command.get("shell", True) or not is_docker)
    return TaskDescription(
        task_id=native_id,
        name=_read_name(info),
        command=(*entrypoint, *read_arguments(command, is_docker=is_docker)),
        resources=read_resources(resources),
        environment=list_variables(read_environment(command)),
        uris=read_uris(command),
        user=command.get("user", ""),
        labels=read_listed_labels(info),
        volumes=read_mounts(resources, volumes),
        discovery=_read_discovery(info.get("discovery", {})),
        container=read_container(container, has_program=has_program or bool(entrypoint)),
        opaque=pack(info),
    )


def _read_policies(task: Message) -> Message:
    limits = {}
    for name, scalar in task.get("limits", {}).items():
        value = float(scalar.get("value", 0))
        limits[name] = AMOUNT_MAX if value == math.inf else read_amount(name, value)
    return {
        "limits": Resources(limits),
        "kill_grace_ns": read_duration(task.get("kill_policy", {}), "grace_period"),
        "completion_ns": read_duration(task, "max_completion_time"),
    }


def _read_name(info: Message) -> str:
    name = str(info.get("name", ""))[:NAME_CHARACTERS_MAX]
    return name if name.isprintable() else "".join(filter(str.isprintable, name))


def _read_discovery(info: Message) -> Discovery:
    """Return the parts that the native service discovery can list. Mesos validates none of them."""
    if check_id(info.get("name", "")):
        return Discovery()
    ports = tuple(
        ServicePort(
            each["number"],
            "" if check_id(each.get("name", "")) else each["name"],
            "udp" if each.get("protocol", "").lower() == "udp" else "tcp",
        )
        for each in info.get("ports", {}).get("ports", ())[:SERVICE_PORTS_MAX]
        if 0 < each.get("number", 0) <= PORT_MAX
    )
    return Discovery(info["name"], info.get("visibility", "FRAMEWORK").lower(), ports)


def _write_process(description: TaskDescription) -> Message:
    info: Message = {"name": description.name}
    info["resources"] = write_resources(description.resources)
    if arguments := description.command:
        is_shell = len(arguments) == len(SHELL) + 1 and arguments[:-1] == SHELL
        info["command"] = {"value": arguments[-1] if is_shell else shlex.join(arguments)}
    if image := description.container.image.name:
        mesos = {"image": {"type": "DOCKER", "docker": {"name": image}}}
        info["container"] = {"type": "MESOS", "mesos": mesos}
    if (discovery := description.discovery).name:
        ports = [
            {"number": each.number, "name": each.name, "protocol": each.protocol}
            for each in discovery.ports
        ]
        visibility = discovery.visibility.upper()
        info["discovery"] = {"name": discovery.name, "visibility": visibility}
        info["discovery"] |= {"ports": {"ports": ports}} if ports else {}
    return info | write_labels(description.labels)
