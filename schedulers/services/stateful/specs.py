"""The instance specs of a set's members, of their placeholders and of its commands."""

import dataclasses
from collections.abc import Sequence

from msgspec.structs import replace

from protocol.messages.values import Constraint
from schedulers.sdk import Instances, InstanceSpec
from schedulers.sdk.specs import digest_of
from schedulers.services.errors import located
from schedulers.services.roles import Roles
from schedulers.services.stateful.definition import Command, SetDefinition
from schedulers.services.stateful.records import Address
from schedulers.services.translation.app import translate_app
from schedulers.services.translation.launch_rules import check_spec
from schedulers.services.translation.task_parts import nanoseconds

PLACEHOLDER_COMMAND = "exec sleep 2147483647"


def base_spec(definition: SetDefinition, implicit_role: str) -> InstanceSpec:
    """Return the spec that all members share. Raises: Invalid."""
    return translate_app(definition, implicit_role).spec


def check_specs(definition: SetDefinition, implicit_role: str) -> InstanceSpec:
    """Return the base spec if the SDK accepts it and every command's spec. Raises: Invalid."""
    spec = base_spec(definition, implicit_role)
    check_spec(spec)
    for index, command in enumerate(definition.commands):
        with located(f"/commands({index})"):
            check_spec(command_spec(definition, implicit_role, command, (), "any"))
    return spec


def placeholder_spec(definition: SetDefinition, implicit_role: str) -> InstanceSpec:
    """Return the spec that creates a member's volumes and holds its resources until it starts."""
    idle = replace(
        definition,
        cmd=PLACEHOLDER_COMMAND,
        args=None,
        fetch=(),
        health_checks=(),
        readiness_checks=(),
        task_kill_grace_period_seconds=1,
    )
    spec = base_spec(idle, implicit_role)
    return replace(spec, version=spec.digest())


def member_spec(spec: InstanceSpec, address: Address, version: str) -> InstanceSpec:
    """Return the base spec with a member's own ports."""
    ports = tuple(replace(each, number=address.ports[each.name]) for each in spec.ports)
    return replace(spec, ports=ports, version=version)


def revision_of(spec: InstanceSpec) -> str:
    """Return a hash of the parts of a base spec whose change restarts the members."""
    return digest((spec.tasks, spec.ports))


def digest(value: object) -> str:
    """Return a short hash of a value that can be stored."""
    return digest_of(value)[:12]


def command_spec(
    definition: SetDefinition,
    implicit_role: str,
    command: Command,
    arguments: Sequence[str],
    agent_id: str,
) -> InstanceSpec:
    """Return the spec that runs a command once on an agent, without ports and volumes."""
    container = definition.container
    assert container is not None
    persistent = {each.container_path for each in container.volumes if each.persistent}
    volumes = tuple(
        each
        for each in container.volumes
        if not each.persistent and each.host_path not in persistent
    )
    limits = definition.resource_limits
    may_burst = limits is not None and limits.cpus == "unlimited"
    app = replace(
        definition,
        cmd=command.cmd,
        args=None,
        cpus=command.cpus,
        mem=command.mem,
        gpus=0,
        resource_limits=replace(limits, mem=None) if limits and may_burst else None,
        container=replace(container, volumes=volumes),
        port_definitions=(),
        constraints=(),
        health_checks=(),
        readiness_checks=(),
    )
    spec = base_spec(app, implicit_role)
    task = dataclasses.replace(
        spec.tasks[0],
        name=f"{definition.id} {command.name}",
        command=(*spec.tasks[0].command, command.name, *arguments),
        completion_ns=nanoseconds(command.timeout_seconds),
    )
    constraints = (Constraint("agent", (agent_id,)),)
    return InstanceSpec((task,), constraints=constraints, role=spec.role, restarts=False)


def declare(instances: Instances, roles: Roles, name: str, spec: InstanceSpec, group: str) -> None:
    """Declare an instance in its set's role. It waits if the scheduler no longer has that role."""
    old = instances.get(name)
    running = instances.spec_of(old.spec_id) if old and old.goal != "remove" else None
    instances.declare_all([name], roles.for_sdk(spec, running), group, allows_any_role=True)
