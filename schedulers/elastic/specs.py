"""Turn an adapter's program into the spec of an instance."""

import dataclasses

from protocol.messages.values import (
    Check,
    CheckKind,
    Constraint,
    Label,
    Uri,
)
from protocol.resources import EMPTY
from schedulers.elastic.adapters.adapter import Program
from schedulers.elastic.definition import Definition, read_constraints
from schedulers.elastic.records import ClusterRecord
from schedulers.elastic.sizes import Size
from schedulers.sdk import InstanceSpec, PortSpec
from schedulers.sdk.task_fields import Limits
from schedulers.sdk.template import TaskTemplate
from schedulers.sdk.yielding import YIELDS_TO

# A program starts slowly within a small CPU allocation, so it may also use the idle CPUs.
CPUS_MAX = 4096  # more than any agent has
CHECK_INTERVAL_NS = 500_000_000
KILL_GRACE_S = 15
VERSION = "1"  # A changed spec never restarts a running task.


def template_of(
    definition: Definition, name: str, program: Program, capacity: Size | None = None
) -> TaskTemplate:
    """Return the template of a task. With a `capacity` it is a node."""
    size = program.size + (capacity or Size())
    given = definition.limits or Limits()
    # One limit serves tasks of all sizes, and a limit cannot be below the request.
    cpus = max(given.cpus, size.cpus) if given.cpus else CPUS_MAX
    limits = Limits(cpus, given.mem and max(given.mem, size.mem_mib))
    return TaskTemplate(
        name=name,
        command=program.command,
        image=definition.image,
        ignores_entrypoint=True,
        env={**definition.environment, **program.environment},
        user=definition.user,
        resources=size.resources + (EMPTY if capacity is None else definition.node_resources),
        uris=[Uri(each, extract=True) for each in definition.uris],
        kill_grace_s=KILL_GRACE_S,
        fields=definition.to_task_fields(definition.secrets, limits),
        field_names={"env": "environment"},
    )


def make_spec(
    record: ClusterRecord,
    name: str,
    program: Program,
    capacity: Size | None = None,
    constraints: tuple[Constraint, ...] = (),
) -> InstanceSpec:
    """Return a spec whose task has this name. With a `capacity` it is a node, which runs once."""
    definition = record.definition
    task = template_of(definition, name, program, capacity).describe()
    if capacity is not None and (names := definition.scaling.yield_to):
        task = dataclasses.replace(task, labels=(Label(YIELDS_TO, ",".join(names)),))
    if program.ready_port:
        kind = CheckKind.HTTP if program.ready_path else CheckKind.TCP
        check = Check(
            kind, is_readiness=True, path=program.ready_path, interval_ns=CHECK_INTERVAL_NS
        )
        task = dataclasses.replace(task, checks=(check,))
    ports = tuple(
        PortSpec(each, program.fixed_ports.get(each, 0), checks=(0,) * (each == program.ready_port))
        for each in program.ports
    )
    return InstanceSpec(
        (task,),
        ports=ports,
        constraints=read_constraints(definition.constraints) + constraints,
        role=record.role,
        restarts=capacity is None,
        version=VERSION,
    )
