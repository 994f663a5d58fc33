"""State records of reservations and volumes. Their field names are stored in snapshots."""

from dataclasses import dataclass

from protocol.messages import values as wire
from protocol.messages.values import Draw, Label, VolumeState
from protocol.resources import EMPTY, Resources, sum_resources


@dataclass(slots=True)
class Reservation:
    """Resources of one agent that are reserved for a role, excluding those in its refinements."""

    id: str
    role: str
    resources: Resources = EMPTY
    parent: str = ""  # The reservation that this one refines.
    is_static: bool = False
    principal: str = ""
    framework_id: str = ""  # The owning framework; empty if no framework made it.
    labels: tuple[Label, ...] = ()
    expires_ns: int = 0  # 0 if it never expires.
    is_kept: bool = False  # It outlives its framework.
    is_ending: bool = False  # It is no longer offered, and is released as its tasks end.
    made_ns: int = 0
    allocated: Resources = EMPTY  # The portion that tasks use.

    def to_wire(self, resources: Resources) -> wire.Reservation:
        """Return the wire form, with the given resources."""
        return wire.Reservation(
            id=self.id,
            role=self.role,
            resources=resources,
            parent=self.parent,
            is_static=self.is_static,
            principal=self.principal,
            framework_id=self.framework_id,
            labels=self.labels,
            expires_ns=self.expires_ns,
            is_kept=self.is_kept,
        )


@dataclass(slots=True)
class Volume:
    """A persistent volume on reserved disk, with its desired and its confirmed size."""

    id: str
    number: int  # Unique among all volumes ever created.
    reservation: str
    wanted_bytes: int
    kept_bytes: int = 0  # The size that the agent confirmed; 0 until it is created.
    is_shared: bool = False
    is_doomed: bool = False
    principal: str = ""
    framework_id: str = ""
    operation: str = ""  # The `framework/operation` that is waiting for the agent.
    fault: str = ""  # The error of the last change, if it failed.
    made_ns: int = 0
    disk: str = ""  # Name of the disk resource; empty for `disk`.

    @property
    def held(self) -> Resources:
        """The resources that the volume takes from its reservation."""
        return Resources({self.disk or "disk": self.held_bytes})

    @property
    def held_bytes(self) -> int:
        """The larger of the desired and the confirmed size."""
        return max(self.wanted_bytes, self.kept_bytes)

    @property
    def is_settled(self) -> bool:
        """Whether the agent has confirmed the desired state."""
        return self.wanted_bytes == self.kept_bytes and not self.is_doomed

    @property
    def state(self) -> VolumeState:
        if self.is_doomed:
            return VolumeState.DESTROYING
        if not self.kept_bytes:
            return VolumeState.CREATING
        return VolumeState.READY if self.is_settled else VolumeState.RESIZING

    def to_wire(self, role: str) -> wire.Volume:
        """Return the wire form."""
        return wire.Volume(
            id=self.id,
            number=self.number,
            reservation=self.reservation,
            role=role,
            size_bytes=self.wanted_bytes,
            is_shared=self.is_shared,
            principal=self.principal,
            framework_id=self.framework_id,
            state=self.state,
            disk=self.disk,
        )


def unreserved_of(resources: Resources, draws: tuple[Draw, ...]) -> Resources:
    """Return the portion of the resources that is not from reservations."""
    if not draws:
        return resources
    return resources - sum_resources(draw.resources for draw in draws)


def part_of(resources: Resources, draws: tuple[Draw, ...], reservation: str) -> Resources:
    """Return the portion of the resources from one reservation ("" for unreserved)."""
    if not reservation:
        return unreserved_of(resources, draws)
    return sum_resources(draw.resources for draw in draws if draw.reservation == reservation)
