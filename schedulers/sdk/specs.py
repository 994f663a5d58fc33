"""The description of an instance: its tasks, ports, volumes, placement and restart policy.

These records are stored, so a field is never renamed and a new field has a default.
"""

import hashlib
from typing import Literal

import msgspec

from protocol.messages.values import Constraint, TaskDescription
from protocol.resources import Resources, sum_resources

# The fields that containers gained after release 0.2.0. They enter a digest only if they are set.
ADDED_CONTAINER_FIELDS = ("secret_variables", "files")


class Record(msgspec.Struct, frozen=True, omit_defaults=True):
    """Base class of immutable stored records. Copy one with `msgspec.structs.replace`."""


class PortSpec(Record, frozen=True):
    """A named host port. The task gets it as `PORT_<NAME>` and as `PORT<index>`."""

    name: str
    number: int = 0  # A fixed host port. 0: any free port.
    container_port: int = 0  # With a bridge network: the port inside. 0: the same as the host's.
    protocol: Literal["tcp", "udp", "udp,tcp"] = "tcp"
    task: int = 0  # The index of the task that listens on it.
    checks: tuple[int, ...] = ()  # The indexes of that task's checks that probe this port.


class VolumeSpec(Record, frozen=True):
    """A persistent volume, which ties the instance to the agent of its first launch."""

    path: str  # The mount point in each task's sandbox, or if absolute in its image.
    size_bytes: int


class PlacementRule(Record, frozen=True):
    """A constraint on an agent attribute over the placed instances of one group and version.

    - `max_per`: at most `limit` instances for each value. A limit of 1 makes the values unique.
    - `spread`: equal numbers over `limit` values, or with 0 over all values that suitable agents
      have.
    - `same`: all instances share one value.
    """

    kind: Literal["max_per", "spread", "same"]
    attribute: str = "hostname"
    limit: int = 0


class Backoff(Record, frozen=True):
    """The delay before a restart. It starts again after a run that lasted longer than `max_s`."""

    initial_s: float = 1.0
    factor: float = 2.0
    max_s: float = 300.0

    def delay_s(self, failures: int) -> float:
        """Return the delay after this many consecutive failures."""
        try:
            return min(self.max_s, self.initial_s * self.factor ** (failures - 1))
        except OverflowError:
            return self.max_s


class InstanceSpec(Record, frozen=True):
    """The tasks that make up one instance. Several tasks start and end together, as a group."""

    tasks: tuple[TaskDescription, ...]  # The SDK replaces their `task_id`.
    ports: tuple[PortSpec, ...] = ()
    volumes: tuple[VolumeSpec, ...] = ()
    constraints: tuple[Constraint, ...] = ()
    rules: tuple[PlacementRule, ...] = ()
    # One of the framework's roles. Empty: its first role when the workload is first declared.
    role: str = ""
    # False runs the instance at most once, and keeps it with its result until it is removed.
    restarts: bool = True
    backoff: Backoff = Backoff()
    # How long an instance may be unreachable before it counts as ended. None: for ever. An instance
    # with volumes always waits for its agent.
    unreachable_s: float | None = 60.0
    # The time between the decision to stop and the kill signal, for load balancers to react.
    stop_delay_s: float = 0.0
    # Specs with the same version replace each other without a restart. Empty: the spec's digest.
    version: str = ""

    @property
    def resources(self) -> Resources:
        """The resources of all tasks with the fixed ports, but without volumes and other ports."""
        return sum_resources(
            [*(task.resources for task in self.tasks), port_resources(self.fixed_ports)]
        )

    @property
    def fixed_ports(self) -> list[int]:
        """The fixed host ports."""
        return [port.number for port in self.ports if port.number]

    @property
    def volume_resources(self) -> Resources:
        """The disk space that the volumes take."""
        size_bytes = sum(volume.size_bytes for volume in self.volumes)
        return Resources({"disk": size_bytes} if size_bytes else {})

    def digest(self) -> str:
        """Return a short hash of the whole spec."""
        return digest_of(self)[:20]


def digest_of(value: object) -> str:
    """Return the SHA-256 of a value that contains task descriptions.

    A digest is an instance's version, so every release must compute the same one.
    """
    plain = msgspec.to_builtins(value, builtin_types=(bytes,), order="deterministic")
    _drop_unset_additions(plain)
    return hashlib.sha256(msgspec.msgpack.encode(plain)).hexdigest()


def _drop_unset_additions(plain: object) -> None:
    if isinstance(plain, list | tuple):
        for each in plain:
            _drop_unset_additions(each)
    elif isinstance(plain, dict) and "container" in plain:
        for name in ADDED_CONTAINER_FIELDS:
            if not plain["container"][name]:
                del plain["container"][name]
    elif isinstance(plain, dict):
        _drop_unset_additions(plain.get("tasks"))


def port_resources(numbers: list[int]) -> Resources:
    """Return these ports as resources."""
    return sum_resources(Resources(ranges={"ports": ((each, each),)}) for each in set(numbers))
