"""Turn an instance and a part of an offer into a launch, its tasks and its volume operations."""

import dataclasses
import re

from protocol.messages.framework import CreateVolume, Offer, Operation, Reserve
from protocol.messages.values import Mount, PublishedPort, ServicePort, TaskDescription, Variable
from protocol.resources import Resources
from protocol.transport.reconnecting_client import parse_address
from schedulers.groups import make_group
from schedulers.matching import list_ports
from schedulers.sdk.context import Term
from schedulers.sdk.instance import Home, Instance, Launch
from schedulers.sdk.specs import InstanceSpec, port_resources

NAME_CHARACTERS_MAX = 96  # leaves room for the suffixes in an id of 128 characters


def plan_launch(
    term: Term, instance: Instance, spec: InstanceSpec, offer: Offer, taken: Resources
) -> tuple[Launch, Home | None]:
    """Choose the task ids and the ports, and the home of an instance that has none yet."""
    first = f"{stem_of(instance.name)}.{term.rng.getrandbits(40):010x}".lstrip(".")
    task_ids = (first, *(f"{first}.{index}" for index in range(1, len(spec.tasks))))
    free = (port for port in list_ports(taken) if port not in spec.fixed_ports)
    ports = {port.name: port.number or next(free) for port in spec.ports}
    address = parse_address(offer.address)[0] if offer.address else offer.hostname
    place = (offer.agent_id, offer.hostname, address, offer.attributes)
    launch = Launch(task_ids, *place, ports, term.now(), is_revocable=offer.is_revocable)
    if instance.home is None and spec.volumes:
        return launch, Home(offer.agent_id, offer.hostname, first, offer.role, offer.attributes)
    return launch, instance.home


def stem_of(name: str) -> str:
    """Return the part of an instance's name with which the ids of its tasks and volumes begin."""
    return re.sub(r"[^A-Za-z0-9._-]", "_", name.strip("/"))[-NAME_CHARACTERS_MAX:].lstrip("._-")


def stem_of_volume(volume_id: str) -> str:
    """Return the stem in the id of an instance's volume, or "" for any other id."""
    match = re.fullmatch(r"(.+)\.[0-9a-f]{10}\.\d+", volume_id)
    return match[1] if match else ""


def volume_ids(home: Home, spec: InstanceSpec) -> list[str]:
    """Return the ids of an instance's volumes."""
    return [f"{home.reservation}.{index}" for index in range(len(spec.volumes))]


def create_volumes(home: Home, spec: InstanceSpec) -> list[Operation]:
    """Reserve the disk space and create the volumes. They outlive even the framework's removal."""
    reserve = Reserve(
        reservation=home.reservation, role=home.role, resources=spec.volume_resources, is_kept=True
    )
    creations = (
        CreateVolume(volume=name, reservation=home.reservation, size_bytes=volume.size_bytes)
        for name, volume in zip(volume_ids(home, spec), spec.volumes, strict=True)
    )
    return [reserve, *creations]


def describe_tasks(spec: InstanceSpec, launch: Launch, home: Home | None) -> list[TaskDescription]:
    """Return the spec's tasks with their ids, ports, volumes and environment."""
    names = volume_ids(home, spec) if home else []
    mounts = tuple(Mount(name, each.path) for name, each in zip(names, spec.volumes, strict=True))
    tasks = [_describe(spec, launch, index, mounts) for index in range(len(spec.tasks))]
    return make_group(launch.task_ids[0], tasks) if len(tasks) > 1 else tasks


def _describe(
    spec: InstanceSpec, launch: Launch, index: int, mounts: tuple[Mount, ...]
) -> TaskDescription:
    task = spec.tasks[index]
    own = [(port, launch.ports[port.name]) for port in spec.ports if port.task == index]
    container, discovery = task.container, task.discovery
    if container.network.is_own and own:
        published = tuple(
            PublishedPort(port.container_port or number, number, protocol)
            for port, number in own
            for protocol in port.protocol.split(",")
        )
        network = dataclasses.replace(container.network, published=published)
        container = dataclasses.replace(container, network=network)
    if discovery.name:
        ports = tuple(
            ServicePort(number, port.name, protocol)
            for port, number in own
            for protocol in port.protocol.split(",")
        )
        discovery = dataclasses.replace(discovery, ports=ports)
    checks = list(task.checks)
    for port, number in own:
        inside = (port.container_port if container.network.is_own else 0) or number
        for each in port.checks:
            checks[each] = dataclasses.replace(checks[each], port=inside)
    given = {each.name for each in task.environment}
    added = (Variable(*each) for each in _environment(launch).items() if each[0] not in given)
    return dataclasses.replace(
        task,
        task_id=launch.task_ids[index],
        resources=task.resources + port_resources([number for _, number in own]),
        environment=(*added, *task.environment),
        volumes=task.volumes + mounts,
        container=container,
        discovery=discovery,
        checks=tuple(checks),
    )


def _environment(launch: Launch) -> dict[str, str]:
    variables = {"HOST": launch.address}
    for index, (name, number) in enumerate(launch.ports.items()):
        variables.setdefault("PORT", str(number))
        variables[f"PORT{index}"] = str(number)
        variables[f"PORT_{re.sub(r'[^A-Z0-9]', '_', name.upper())}"] = str(number)
    if launch.ports:
        variables["PORTS"] = ",".join(map(str, launch.ports.values()))
    return variables
