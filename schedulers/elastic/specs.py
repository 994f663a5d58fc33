"""Turn an adapter's program into the spec of an instance."""

import dataclasses

from protocol.messages.values import (
    Check,
    CheckKind,
    Constraint,
    Container,
    Image,
    Label,
    TaskDescription,
    Uri,
    Variable,
)
from protocol.resources import Resources
from schedulers.elastic.adapters.adapter import Program
from schedulers.elastic.definition import read_constraints
from schedulers.elastic.records import ClusterRecord
from schedulers.elastic.sizes import Size
from schedulers.sdk import InstanceSpec, PortSpec
from schedulers.sdk.yielding import YIELDS_TO

# A program starts slowly within a small CPU allocation, so it may also use the idle CPUs.
CPU_LIMIT = Resources({"cpus": 4096 * 1000})  # more than any agent has
CHECK_INTERVAL_NS = 500_000_000
KILL_GRACE_NS = 15 * 10**9
VERSION = "1"  # A changed spec never restarts a running task.


def make_container(record: ClusterRecord) -> Container:
    """Return the container options of a cluster's tasks."""
    return Container(image=Image(record.definition.image, ignores_entrypoint=True))


def make_spec(
    record: ClusterRecord,
    name: str,
    program: Program,
    capacity: Size | None = None,
    constraints: tuple[Constraint, ...] = (),
) -> InstanceSpec:
    """Return a spec whose task has this name. With a `capacity` it is a node, which runs once."""
    definition = record.definition
    variables = {**definition.environment, **program.environment}
    task = TaskDescription(
        name=name,
        command=program.command,
        resources=(program.size + (capacity or Size())).resources,
        limits=CPU_LIMIT,
        environment=tuple(Variable(*each) for each in variables.items()),
        uris=tuple(Uri(each, extract=True) for each in definition.uris),
        user=definition.user,
        kill_grace_ns=KILL_GRACE_NS,
        container=make_container(record) if definition.image else Container(),
    )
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
