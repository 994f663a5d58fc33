"""What the master remembers of each reservation and volume, and what is drawn of them."""

from dataclasses import dataclass

from protocol.messages import values as wire
from protocol.messages.values import Draw, Label, VolumeState
from protocol.resources import EMPTY, Resources, sum_resources


@dataclass(slots=True)
class Reservation:
    """Resources of one agent bound to a role; what was refined out of it is in it no more."""

    id: str
    role: str
    resources: Resources = EMPTY
    parent: str = ""  # the reservation that it was refined out of
    is_static: bool = False
    principal: str = ""
    framework_id: str = ""  # whose it is, if a framework's
    labels: tuple[Label, ...] = ()
    expires_ns: int = 0  # 0: never
    is_kept: bool = False  # when its framework has ended
    is_ending: bool = False  # never offered again, and let go as its tasks end
    made_ns: int = 0
    allocated: Resources = EMPTY  # of it, to tasks

    def tell(self, resources: Resources) -> wire.Reservation:
        """Return what others see of it, with so much in it."""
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
    """Reserved disk of one agent that outlives tasks: as it is wanted, and as its agent has it."""

    id: str
    number: int  # never that of another volume
    reservation: str
    wanted_bytes: int
    kept_bytes: int = 0  # 0: not made yet
    is_shared: bool = False
    is_doomed: bool = False
    principal: str = ""
    framework_id: str = ""
    operation: str = ""  # framework/operation that waits for the agent
    fault: str = ""  # why its last change failed
    made_ns: int = 0
    disk: str = ""  # which one, as the resource is named; empty: disk

    @property
    def held(self) -> Resources:
        """What it takes of the reservation."""
        return Resources({self.disk or "disk": self.held_bytes})

    @property
    def held_bytes(self) -> int:
        """How much of the reservation it takes, until the agent has made it smaller, too."""
        return max(self.wanted_bytes, self.kept_bytes)

    @property
    def is_settled(self) -> bool:
        """Whether its agent has it as it is wanted."""
        return self.wanted_bytes == self.kept_bytes and not self.is_doomed

    @property
    def state(self) -> VolumeState:
        if self.is_doomed:
            return VolumeState.DESTROYING
        if not self.kept_bytes:
            return VolumeState.CREATING
        return VolumeState.READY if self.is_settled else VolumeState.RESIZING

    def tell(self, role: str) -> wire.Volume:
        """Return what others see of it."""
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
    """Return what of some resources is not taken of reservations."""
    if not draws:
        return resources
    return resources - sum_resources(draw.resources for draw in draws)


def part_of(resources: Resources, draws: tuple[Draw, ...], reservation: str) -> Resources:
    """Return what of some resources is taken of one reservation; empty: of none."""
    if not reservation:
        return unreserved_of(resources, draws)
    return sum_resources(draw.resources for draw in draws if draw.reservation == reservation)
