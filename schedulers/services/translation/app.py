"""Translate a canonical app definition."""

import re

from msgspec.structs import replace

from protocol.messages.values import Check, CheckKind, TaskDescription
from schedulers.sdk import Backoff, InstanceSpec, PortSpec, VolumeSpec
from schedulers.services.definitions.app import App, HealthCheck, ReadinessCheck, Volume
from schedulers.services.errors import Invalid, located
from schedulers.services.translation import scheduling, task_parts
from schedulers.services.translation.blueprint import Blueprint, PublishedPort
from schedulers.services.translation.labels import check_labels, read_extensions
from schedulers.services.translation.process import (
    Process,
    add_persistent,
    check_sandbox_path,
    with_shared_fields,
)
from schedulers.services.translation.task_parts import nanoseconds, refuse

_PORT_NAME = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


def translate_app(app: App, implicit_role: str) -> Blueprint:
    """Return the app's blueprint. Raises: Invalid."""
    _refuse_unsupported(app)
    extensions, has_volumes = read_extensions(app.labels), app.has_volumes
    is_bridged = scheduling.is_bridged(app.networks)
    docker = app.container.docker if app.container else None
    uses_entrypoint = docker is not None and not app.cmd
    process = Process(app.secrets, docker.image if docker else "", uses_entrypoint=uses_entrypoint)
    process.add_environment(app.env, "/env")
    volumes = _volumes(app, process)
    ports, published = _ports(app)
    checks = _checks(app, process, ports)
    if app.cmd and app.args:
        raise Invalid("/args", "set either cmd or args, not both")
    if app.cmd:
        command = process.shell_command(app.cmd, "/cmd")
    else:
        path = "/args" if app.args else "/cmd"
        command = process.plain_command(app.args or (), path)
    task = TaskDescription(
        name=app.id,
        command=command,
        resources=task_parts.translate_resources(app),
        limits=task_parts.translate_limits(app.resource_limits, app),
        environment=process.environment,
        uris=task_parts.translate_artifacts(app.fetch, "/fetch"),
        user=task_parts.check_user(app.user),
        kill_grace_ns=task_parts.kill_grace_ns(app.task_kill_grace_period_seconds),
        discovery=task_parts.discovery_of(app.id),
        checks=checks,
        container=process.container(
            "/container/docker/image", is_bridged=is_bridged, has_terminal=bool(app.tty)
        ),
    )
    constraints, rules = scheduling.translate_constraints(app.constraints, "/constraints")
    accepted = app.accepted_resource_roles or ()
    spec = InstanceSpec(
        (with_shared_fields(task, app),),
        ports=tuple(ports),
        volumes=volumes,
        constraints=constraints,
        rules=rules,
        role=scheduling.translate_role(app.role, accepted, implicit_role, "/acceptedResourceRoles"),
        backoff=Backoff(app.backoff_seconds, app.backoff_factor, app.max_launch_delay_seconds),
        unreachable_s=scheduling.translate_unreachable(
            app.unreachable_strategy, "/unreachableStrategy", has_volumes=has_volumes
        ),
        stop_delay_s=extensions.stop_delay_s(has_checks=bool(checks)),
    )
    upgrade = scheduling.check_upgrade(
        app.upgrade_strategy, "/upgradeStrategy", has_volumes=has_volumes
    )
    policy = extensions.policy(upgrade, has_checks=bool(checks))
    return Blueprint(spec, policy, app.kill_selection == "OLDEST_FIRST", published)


def _refuse_unsupported(app: App) -> None:
    refuse(app.executor not in ("", "//cmd"), "/executor", "run the program with cmd")
    refuse(app.store_urls, "/storeUrls", "use fetch")
    refuse(app.ip_address is not None, "/ipAddress", "use the network mode container/bridge")
    refuse(app.check, "/check", "use healthChecks or readinessChecks")
    is_relaunched = app.residency and app.residency.task_lost_behavior != "WAIT_FOREVER"
    refuse(is_relaunched, "/residency/taskLostBehavior", "delete a lost task with wipe=true")
    if app.container is None:
        return
    refuse(app.container.appc, "/container/appc", "use a Docker or OCI image")
    refuse(app.container.linux_info, "/container/linuxInfo", "the agent sets the isolation")
    if docker := app.container.docker:
        path = "/container/docker"
        refuse(docker.privileged, f"{path}/privileged", "containers always run unprivileged")
        refuse(docker.parameters, f"{path}/parameters", "images run without the Docker daemon")
        refuse(docker.credential, f"{path}/credential", "agents pull with their own credentials")
        refuse(docker.pull_config, f"{path}/pullConfig", "agents pull with their own credentials")


def _volumes(app: App, process: Process) -> tuple[VolumeSpec, ...]:
    volumes: list[VolumeSpec] = []
    listed = app.container.volumes if app.container else ()
    names = [each.container_path for each in listed if each.persistent]
    for index, each in enumerate(listed):
        path, target = f"/container/volumes({index})", each.container_path
        refuse(each.external, f"{path}/external", "use a persistent volume or a host path")
        if [each.persistent, each.secret, each.host_path].count(None) != 2:
            raise Invalid(path, "set exactly one of hostPath, persistent and secret")
        if each.persistent is not None:
            refuse(each.mode == "RO", f"{path}/mode", "a persistent volume is mounted RW")
            check_sandbox_path(target, f"{path}/containerPath")
            add_persistent(volumes, each.persistent, target, path)
        elif each.secret is not None:
            process.mount_secret(each.secret, target, path)
        elif each.host_path is not None and each.host_path not in names:
            process.mount_host_path(each.host_path, target, path, is_read_only=each.mode == "RO")
    for index, each in enumerate(listed):
        if each.host_path in names:
            _mount_again(app, each, volumes, process, f"/container/volumes({index})")
    return tuple(volumes)


def _mount_again(
    app: App, volume: Volume, volumes: list[VolumeSpec], process: Process, path: str
) -> None:
    """Handle a volume whose `hostPath` is the name of a persistent volume."""
    name, target = volume.host_path, volume.container_path
    refuse(volume.mode == "RO", f"{path}/mode", "a persistent volume is mounted RW")
    index = next((index for index, each in enumerate(volumes) if each.path == name), None)
    if name is None or index is None:
        raise Invalid(f"{path}/hostPath", "a persistent volume can have only one absolute path")
    if not target.startswith("/"):
        raise Invalid(f"{path}/containerPath", "it must be an absolute path in the image")
    process.mount_in_image(volumes, index, target, f"{path}/containerPath")
    if app.cmd:  # As in Marathon, the command also finds the volume in the sandbox.
        process.link(volumes[index].path, name, path)


def _ports(app: App) -> tuple[list[PortSpec], tuple[PublishedPort, ...]]:
    field = "/container/portMappings" if app.port_mappings else "/portDefinitions"
    numbers = [(each.host_port, each.container_port) for each in app.port_mappings] or [
        (each.port if app.require_ports else 0, 0) for each in app.port_definitions or ()
    ]
    ports: list[PortSpec] = []
    published: list[PublishedPort] = []
    for index, each in enumerate(app.port_entries):
        path, service_port = f"{field}({index})", app.service_ports[index]
        if each.name is not None and not _PORT_NAME.fullmatch(each.name):
            raise Invalid(f"{path}/name", "use up to 63 lowercase letters, digits and hyphens")
        if service_port and service_port in app.service_ports[:index]:
            raise Invalid(path, f"the service port {service_port} is listed twice")
        # A generated name has an underscore, so it differs from every valid name.
        name, protocols = each.name or f"port_{index}", each.protocol.split(",")
        port = task_parts.add_port(ports, PortSpec(name, *numbers[index]), protocols, path)
        labels = check_labels(each.labels, path)
        published.append(PublishedPort(each.name or "", port.protocol, service_port, labels))
    return ports, tuple(published)


def _checks(app: App, process: Process, ports: list[PortSpec]) -> tuple[Check, ...]:
    """Return the checks, and note in `ports` which port each of them probes."""
    if len(app.health_checks) + len(app.readiness_checks) > task_parts.CHECKS_MAX:
        raise Invalid("/healthChecks", f"at most {task_parts.CHECKS_MAX} checks are allowed")
    checks: list[tuple[Check, int | None]] = []
    for index, health in enumerate(app.health_checks):
        with located(f"/healthChecks({index})"):
            checks.append(_health_check(health, process, len(ports)))
    for index, readiness in enumerate(app.readiness_checks):
        with located(f"/readinessChecks({index})"):
            checks.append(_readiness_check(readiness, [each.name for each in ports]))
    for index, (_, port) in enumerate(checks):
        if port is not None:
            ports[port] = replace(ports[port], checks=(*ports[port].checks, index))
    return tuple(check for check, _ in checks)


def _health_check(check: HealthCheck, process: Process, ports: int) -> tuple[Check, int | None]:
    refuse(check.ip_protocol == "IPv6", "/ipProtocol", "checks connect to 127.0.0.1")
    kind = CheckKind[check.protocol.removeprefix("MESOS_")]
    if (kind == CheckKind.COMMAND) != (check.command is not None):
        raise Invalid("/command", "a check has a command if and only if its protocol is COMMAND")
    if check.command is not None:
        command = process.shell_command(check.command.value, "/command/value", is_check=True)
        return task_parts.health_check(kind, check, command=command), None
    path = "" if kind == CheckKind.TCP else task_parts.check_http_path(check.path)
    if check.port and check.port_index is not None:
        raise Invalid("/port", "set either port or portIndex, not both")
    index = None if check.port else check.port_index or 0
    if index is not None and index >= ports:
        raise Invalid("/portIndex", f"the app has {ports} ports, so there is no port {index}")
    return task_parts.health_check(kind, check, port=check.port or 0, path=path), index


def _readiness_check(check: ReadinessCheck, names: list[str]) -> tuple[Check, int]:
    if check.port_name not in names:
        raise Invalid("/portName", f"the app has no port with the name {check.port_name[:80]!r}")
    if not all(200 <= code < 400 for code in check.http_status_codes_for_ready):
        raise Invalid("/httpStatusCodesForReady", "only the statuses 200 to 399 can mean ready")
    translated = Check(
        CheckKind[check.protocol],
        is_readiness=True,
        path=task_parts.check_http_path(check.path),
        delay_ns=nanoseconds(min(check.interval_seconds, task_parts.FIRST_CHECK_S)),
        interval_ns=nanoseconds(check.interval_seconds),
        timeout_ns=nanoseconds(check.timeout_seconds),
    )
    return translated, names.index(check.port_name)
