"""Translate a canonical pod definition. Each container becomes one task of a task group."""

from dataclasses import dataclass, field

from msgspec.structs import replace

from protocol.messages.values import Check, CheckKind, TaskDescription
from schedulers.sdk import Backoff, InstanceSpec, PortSpec, VolumeSpec
from schedulers.services.definitions.pod import Command, Container, HealthCheck, Pod
from schedulers.services.errors import Invalid, located
from schedulers.services.translation import scheduling, task_parts
from schedulers.services.translation.blueprint import Blueprint, PublishedPort
from schedulers.services.translation.labels import check_labels, read_extensions
from schedulers.services.translation.process import Process, add_persistent, with_shared_fields
from schedulers.services.translation.task_parts import refuse

SHARED = "group"  # the directory that the tasks of a group share


@dataclass(slots=True)
class _Ports:
    specs: list[PortSpec] = field(default_factory=list)
    published: list[PublishedPort] = field(default_factory=list)


def translate_pod(pod: Pod, implicit_role: str) -> Blueprint:
    """Return the pod's blueprint. Raises: Invalid."""
    refuse(pod.linux_info, "/linuxInfo", "the agent sets the isolation")
    refuse(pod.legacy_shared_cgroups, "/legacySharedCgroups", "each container has its own limits")
    if pod.scaling.max_instances is not None and pod.instances > pod.scaling.max_instances:
        raise Invalid("/scaling/instances", "it exceeds maxInstances")
    _require_unique([each.name for each in pod.containers], "/containers")
    _require_unique([each.name for each in pod.volumes], "/volumes")
    extensions, has_volumes = read_extensions(pod.labels), pod.has_volumes
    is_bridged = scheduling.is_bridged(pod.networks)
    volumes, ports, tasks = _persistent_volumes(pod), _Ports(), []
    for index, container in enumerate(pod.containers):
        image = container.image.id if container.image else ""
        process = Process(pod.secrets, image, uses_entrypoint=_uses_entrypoint(container))
        process.add_environment(pod.environment, "/environment")
        with located(f"/containers({index})"):
            _add_endpoints(container, index, ports, is_bridged=is_bridged)
            tasks.append(_task(pod, index, process, ports.specs, is_bridged=is_bridged))
    given, has_checks = pod.scheduling, any(task.checks for task in tasks)
    placement, backoff = given.placement, given.backoff
    constraints, rules = scheduling.translate_constraints(
        [(each.field_name, each.operator, each.value or "") for each in placement.constraints],
        "/scheduling/placement/constraints",
    )
    roles_path = "/scheduling/placement/acceptedResourceRoles"
    spec = InstanceSpec(
        tuple(tasks),
        ports=tuple(ports.specs),
        volumes=volumes,
        constraints=constraints,
        rules=rules,
        role=scheduling.translate_role(
            pod.role, placement.accepted_resource_roles, implicit_role, roles_path
        ),
        backoff=Backoff(backoff.backoff, backoff.backoff_factor, backoff.max_launch_delay),
        unreachable_s=scheduling.translate_unreachable(
            given.unreachable_strategy, "/scheduling/unreachableStrategy", has_volumes=has_volumes
        ),
        stop_delay_s=extensions.stop_delay_s(has_checks=has_checks),
    )
    upgrade = scheduling.check_upgrade(
        given.upgrade, "/scheduling/upgrade", has_volumes=has_volumes
    )
    policy = extensions.policy(upgrade, has_checks=has_checks)
    return Blueprint(spec, policy, given.kill_selection == "OLDEST_FIRST", tuple(ports.published))


def _require_unique(names: list[str], path: str) -> None:
    for index, name in enumerate(names):
        if name in names[:index]:
            raise Invalid(f"{path}({index})/name", f"the name {name} is used twice")


def _persistent_volumes(pod: Pod) -> tuple[VolumeSpec, ...]:
    """Every container mounts a volume under the volume's name, and links its own path to that."""
    volumes: list[VolumeSpec] = []
    for index, each in enumerate(pod.volumes):
        if [each.host, each.secret, each.persistent].count(None) < 2:
            raise Invalid(f"/volumes({index})", "set at most one of host, persistent and secret")
        if each.persistent is not None:
            add_persistent(volumes, each.persistent, each.name, f"/volumes({index})")
    return tuple(volumes)


def _add_endpoints(container: Container, task: int, ports: _Ports, *, is_bridged: bool) -> None:
    for index, each in enumerate(container.endpoints):
        path = f"/endpoints({index})"
        if each.container_port and not is_bridged:
            raise Invalid(f"{path}/containerPort", "it needs the network mode container/bridge")
        port = PortSpec(each.name, each.host_port or 0, each.container_port or 0, task=task)
        port = task_parts.add_port(ports.specs, port, each.protocol, path)
        labels = check_labels(each.labels, path)
        ports.published.append(PublishedPort(each.name, port.protocol, 0, labels))


def _task(
    pod: Pod, index: int, process: Process, ports: list[PortSpec], *, is_bridged: bool
) -> TaskDescription:
    container = pod.containers[index]
    refuse(container.linux_info, "/linuxInfo", "the agent sets the isolation")
    refuse(container.check, "/check", "use healthCheck")
    if image := container.image:
        refuse(image.kind == "APPC", "/image/kind", "use a Docker or OCI image")
        refuse(image.pull_config, "/image/pullConfig", "agents pull with their own credentials")
    check_labels(container.labels, "")
    process.add_environment(container.environment, "/environment")
    _mount_volumes(pod, container, process)
    given = container.exec.command if container.exec else Command()
    checks: tuple[Check, ...] = ()
    if container.health_check is not None:
        with located("/healthCheck"):
            checks = (_health_check(container.health_check, index, process, ports),)
    grace_s = container.lifecycle.kill_grace_period_seconds if container.lifecycle else None
    task = TaskDescription(
        name=f"{pod.id}:{container.name}",
        command=_command(given, process),
        resources=task_parts.translate_resources(container.resources, "/resources"),
        limits=task_parts.translate_limits(container.resource_limits, container.resources),
        environment=process.environment,
        uris=task_parts.translate_artifacts(container.artifacts, "/artifacts"),
        user=task_parts.check_user(container.user or pod.user),
        kill_grace_ns=task_parts.kill_grace_ns(grace_s),
        discovery=task_parts.discovery_of(pod.id),
        checks=checks,
        container=process.container(
            "/image/id", is_bridged=is_bridged, has_terminal=bool(container.tty)
        ),
    )
    return with_shared_fields(task, pod, container)


def _uses_entrypoint(container: Container) -> bool:
    given = container.exec
    is_overridden = given is not None and bool(given.command.shell or given.override_entrypoint)
    return container.image is not None and not is_overridden


def _command(command: Command, process: Process, *, is_check: bool = False) -> tuple[str, ...]:
    if command.shell and command.argv:
        raise Invalid("/exec/command", "set either shell or argv, not both")
    if command.shell:
        return process.shell_command(command.shell, "/exec/command/shell", is_check=is_check)
    return process.plain_command(command.argv or (), "/exec/command", is_check=is_check)


def _mount_volumes(pod: Pod, container: Container, process: Process) -> None:
    volumes = {each.name: each for each in pod.volumes}
    for index, mount in enumerate(container.volume_mounts):
        path, volume = f"/volumeMounts({index})", volumes.get(mount.name)
        if volume is None:
            raise Invalid(f"{path}/name", f"the pod has no volume {mount.name[:80]!r}")
        if volume.host is not None:
            process.mount_host_path(
                volume.host, mount.mount_path, path, is_read_only=mount.read_only
            )
        elif volume.secret is not None:
            process.mount_secret(volume.secret, mount.mount_path, path)
        else:
            refuse(mount.read_only, f"{path}/readOnly", "only host volumes can be read-only")
            is_shared = volume.persistent is None
            source = f"{SHARED}/{volume.name}" if is_shared else volume.name
            process.link(source, mount.mount_path, f"{path}/mountPath", creates_source=is_shared)


def _health_check(check: HealthCheck, task: int, process: Process, ports: list[PortSpec]) -> Check:
    """Return the container's check, and note in `ports` which port it probes."""
    if [check.http, check.tcp, check.exec].count(None) != 2:
        raise Invalid("", "set exactly one of http, tcp and exec")
    if check.exec is not None:
        command = _command(check.exec.command, process, is_check=True)
        return task_parts.health_check(CheckKind.COMMAND, check, command=command)
    probe = check.http or check.tcp
    assert probe is not None
    with located("/http" if check.http else "/tcp"):
        own = {port.name: index for index, port in enumerate(ports) if port.task == task}
        if (index := own.get(probe.endpoint)) is None:
            raise Invalid("/endpoint", f"the container has no endpoint {probe.endpoint[:80]!r}")
        ports[index] = replace(ports[index], checks=(0,))
        if check.http is None:
            return task_parts.health_check(CheckKind.TCP, check)
        path = task_parts.check_http_path(check.http.path)
        return task_parts.health_check(CheckKind[check.http.scheme], check, path=path)
