"""Tracks the offered resources that remain while the operations of an accept are applied."""

from collections.abc import Sequence
from dataclasses import replace

from master.allocator.role_tree import is_within
from master.core.events import ResourcesReserved, ResourcesUnreserved
from master.core.records import Agent, Offer
from master.core.reservations.records import Volume
from master.core.reservations.tree import Reservations, depth_first, reserve, unreserve
from master.core.reservations.volume_events import disk
from protocol.messages.values import Draw, TaskDescription
from protocol.resources import EMPTY, Resources, format_amount, sum_resources

NOT_RESERVED = "-"  # In a launch's list of reservations, selects unreserved resources only.


class RemainingResources:
    """The remaining resources, and copies of the reservations and volumes, during one accept."""

    def __init__(self, agent: Agent | None, offers: Sequence[Offer]) -> None:
        # An accept's offers are either all revocable or all non-revocable.
        self.is_revocable = any(offer.is_revocable for offer in offers)
        self.unreserved = sum_resources(
            offer.resources if offer.is_revocable else offer.unreserved for offer in offers
        )
        self.reserved: dict[str, Resources] = {}
        self.reservations: Reservations = {}
        self._gained: list[Resources] = []
        self._role = offers[0].role if offers else ""
        for offer in offers:
            for draw in offer.draws:
                self._add(draw.reservation, draw.resources)
        self.volumes: dict[str, Volume] = {}  # Volumes that may be mounted or changed.
        self.names: dict[str, None] = {}  # Names of all of the agent's volumes.
        self.mounted: dict[str, None] = {}  # Volumes that tasks of this accept mount.
        # Exclusive volumes that a task group has taken. Only its tasks may mount them.
        self._of_groups: dict[str, dict[str, Volume]] = {}
        if agent is not None:
            self.reservations = {name: replace(it) for name, it in agent.reservations.items()}
            self.names = dict.fromkeys(agent.volumes)
            offered = dict.fromkeys(name for offer in offers for name in offer.volumes)
            self.volumes = {name: replace(agent.volumes[name]) for name in offered}

    @property
    def resources(self) -> Resources:
        """All remaining resources."""
        return sum_resources((self.unreserved, *self.reserved.values()))

    @property
    def refused(self) -> Resources:
        """The remainder to filter. It omits new reservations, which have not been offered yet."""
        left = self.resources
        if self.volumes:
            held = (each.held_bytes for each in self.volumes.values() if each.kept_bytes)
            left += disk(sum(held))
        return left - (left & sum_resources(self._gained)) if self._gained else left

    def part(self, reservation: str) -> Resources:
        """Return the remainder of a reservation ("" for unreserved)."""
        return self.reserved.get(reservation, EMPTY) if reservation else self.unreserved

    def take(self, wanted: Resources, names: Sequence[str] = ()) -> tuple[Draw, ...] | None:
        """Take resources from the named reservations first, then from the unreserved remainder.

        Without names, all reservations are used, most refined first. Returns the portion taken from
        each reservation, or None, with nothing taken, if the resources are insufficient.
        """
        rest = wanted
        draws: list[Draw] = []
        if self.reserved:
            chosen = names or [each.id for each in depth_first(self.reservations)]
            for name in dict.fromkeys(chosen):
                part = self.part(name) & rest if self._is_usable(name) else EMPTY
                if part:
                    draws.append(Draw(name, part))
                    rest = rest - part
        if not self.unreserved.contains(rest):
            return None
        self.unreserved = self.unreserved - rest
        for draw in draws:
            self._subtract(draw.reservation, draw.resources)
        return tuple(draws)

    def reserve(self, event: ResourcesReserved, now_ns: int) -> None:
        """Move resources into a reservation."""
        reservation = event.reservation
        self._subtract(event.source, reservation.resources)
        reserve(self.reservations, event, now_ns)
        self._add(reservation.id, reservation.resources)
        self._gained.append(reservation.resources)

    def unreserve(self, event: ResourcesUnreserved) -> None:
        """Move resources out of a reservation."""
        parent = self.reservations[event.reservation].parent
        self._subtract(event.reservation, event.resources)
        unreserve(self.reservations, event)
        self._add(parent, event.resources)

    def mount(self, description: TaskDescription) -> str | None:
        """Take the volumes that a task mounts. On failure, take none and return the error."""
        mounts, group = description.volumes, description.group
        of_group = self._of_groups.setdefault(group.name, {}) if group.size else {}
        for each in mounts:
            volume = self.volumes.get(each.volume) or of_group.get(each.volume)
            if volume is None:
                return f"volume {each.volume[:140]!r} is not in the offers, or is already taken"
            if not self._is_usable(volume.reservation):
                return f"volume {volume.id} belongs to {self.reservations[volume.reservation].role}"
        for each in mounts:
            self.mounted[each.volume] = None
            if each.volume in self.volumes and not self.volumes[each.volume].is_shared:
                of_group[each.volume] = self.volumes.pop(each.volume)
        return None

    def create(self, volume: Volume) -> None:
        """Create a volume from reserved disk."""
        self._subtract(volume.reservation, disk(volume.wanted_bytes, volume.disk))
        self.volumes[volume.id] = volume
        self.names[volume.id] = None

    def grow(self, volume: Volume, more_bytes: int) -> None:
        """Grow a volume with disk from its reservation."""
        self._subtract(volume.reservation, disk(more_bytes, volume.disk))

    def describe_shortfall(self, owner: str, wanted: Resources, source: str | None = None) -> str:
        """Describe the shortfall in the offers as a whole, or in the reservation `source`."""
        left = self.resources if source is None else self.part(source)
        of = f"of reservation {source} in the offers" if source else "in the offers"
        for name, amount in wanted.scalars.items():
            rest = left.scalars.get(name, 0)
            if amount > rest:
                return (
                    f"{owner} requests {name} {format_amount(name, amount)}, "
                    f"{format_amount(name, rest)} is left {of}"
                )
        for name, spans in wanted.ranges.items():
            part = Resources(ranges={name: spans})
            if not left.contains(part):
                ranges = ",".join(f"{first}-{last}" for first, last in spans[:8])
                return f"{owner} requests {name} {ranges} that are not in the offers"
        return f"{owner} requests items that are not in the offers"

    def _is_usable(self, name: str) -> bool:
        """Return whether the offer's role may use a reservation. It may be for a sub-role."""
        known = self.reservations.get(name)
        return known is not None and is_within(self._role, known.role)

    def _add(self, reservation: str, resources: Resources) -> None:
        if reservation:
            self.reserved[reservation] = self.part(reservation) + resources
        else:
            self.unreserved = self.unreserved + resources

    def _subtract(self, reservation: str, resources: Resources) -> None:
        left = self.part(reservation) - resources
        if not reservation:
            self.unreserved = left
        elif left:
            self.reserved[reservation] = left
        else:
            self.reserved.pop(reservation, None)
