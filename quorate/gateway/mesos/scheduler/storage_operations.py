"""Translate the reservation and volume operations of one ACCEPT call."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from master.core.offers.accept import NamedOperation
from master.core.offers.accept_resources import NOT_RESERVED
from master.core.state import State
from protocol.messages.framework import (
    CreateVolume,
    DestroyVolume,
    Offer,
    Reserve,
    ResizeVolume,
    Unreserve,
)
from protocol.messages.values import Reservation
from protocol.resources import EMPTY, Resources
from quorate.gateway.mesos.scheduler.offers import reservations_of
from quorate.gateway.mesos.translation.ids import encode_id, is_shortened
from quorate.gateway.mesos.translation.reservations import (
    NativeReservation,
    ReservationKey,
    encode_volume_id,
    find_reservations,
    find_volume,
    read_reservations,
)
from quorate.gateway.mesos.translation.resources import (
    is_volume,
    read_amount,
    read_by_reservation,
    read_resource,
    read_volume,
)
from quorate.gateway.mesos.translation.values import Message, read_id
from quorate.gateway.mesos.volume_changes import Release

STORAGE_OPERATIONS = (
    *("RESERVE", "UNRESERVE", "CREATE", "DESTROY", "GROW_VOLUME", "SHRINK_VOLUME"),
)


class Storage:
    """The offered reservations and volumes, including those that earlier operations create.

    The methods raise ValueError for an invalid operation.
    """

    def __init__(self, framework_id: str, offers: Sequence[Offer], state: State) -> None:
        self._framework_id = framework_id
        self._known: dict[str, NativeReservation] = {}
        self._parts: dict[str, Resources] = {}
        self.volumes = [each.id for offer in offers for each in offer.volumes]
        self._offered = {each.id: each for offer in offers for each in offer.volumes}
        self._freed: dict[str, Release] = {}  # The space of destroyed volumes, by reservation.
        self._releases: list[Release] = []  # Those of the current operation.
        for offer in offers:
            self._known |= reservations_of(offer, state)
            for each in offer.reserved:
                self._parts[each.id] = self._parts.get(each.id, EMPTY) + each.resources

    def translate(self, operation: Message) -> tuple[list[NamedOperation], list[Release]]:
        """Return the native operations, and the space to unreserve after the accept.

        If the operation has an id and no space follows, the last native operation has that id.
        """
        self._releases = []
        name = operation["type"].lower()
        arguments = operation.get(name, {})
        translators = {
            "reserve": self._reserve,
            "unreserve": self._unreserve,
            "create": self._create,
            "destroy": self._destroy,
        }
        native: list[NamedOperation] = list(translators.get(name, self._resize)(arguments))
        if not native and not self._releases:
            raise ValueError(f"the field `{name}` lists no resources")
        if "id" in operation and not self._releases:
            if is_shortened(native_id := encode_id(read_id(operation, "id"))):
                raise ValueError("the operation id is too long; use at most 100 plain characters")
            native[-1] = replace(native[-1], operation_id=native_id)
        return native, self._releases

    def reservations_for(self, resources: Sequence[Message]) -> tuple[str, ...]:
        """Return the reservations from which a task with these resources draws."""
        names = (
            name
            for each in resources
            if (stack := read_reservations(each)) and not is_volume(each) and read_resource(each)
            for name in self._find(stack[-1])
        )
        return tuple(dict.fromkeys(names)) or (NOT_RESERVED,)

    def _find(self, key: ReservationKey) -> list[str]:
        names = find_reservations(key, self._known.values())
        if not names and key.is_static:  # Old frameworks copy only the role from the offer.
            names = [each.id for each in self._known.values() if each.role == key.role]
        if not names:
            text = f"the offers have no reservation for role {key.role[:140]!r}"
            raise ValueError(f"{text} with the given principal and labels")
        return names

    def _source_of(self, key: ReservationKey, wanted: Resources) -> str:
        names = self._find(key)
        return next((n for n in names if self._parts.get(n, EMPTY).contains(wanted)), names[0])

    def _reserve(self, arguments: Message) -> Iterator[NamedOperation]:
        given_source = [read_reservations(each) for each in arguments.get("source", ())]
        for stack, amount in read_by_reservation(arguments.get("resources", ())).items():
            if not stack or stack[-1].is_static:
                raise ValueError("each resource to reserve needs a role and a dynamic reservation")
            key, before = stack[-1], given_source[0] if given_source else stack[:-1]
            source = self._source_of(before[-1], amount) if before else ""
            name = key.derive_name(self._framework_id, source)
            self._known[name] = Reservation(name, key.role, labels=key.native_labels)
            self._parts[name] = self._parts.get(name, EMPTY) + amount
            yield Reserve("", name, key.role, amount, source, key.native_labels, is_kept=True)

    def _unreserve(self, arguments: Message) -> Iterator[NamedOperation]:
        for stack, amount in read_by_reservation(arguments.get("resources", ())).items():
            if not stack:
                raise ValueError("a resource to unreserve is not reserved")
            rest = amount
            for name in self._find(stack[-1]):
                if part := self._parts.get(name, EMPTY) & rest:
                    self._parts[name] -= part
                    rest -= part
                    yield Unreserve("", name, part)
                if (freed := self._freed.get(name)) and (part := freed.resources & rest):
                    self._freed[name] = replace(freed, resources=freed.resources - part)
                    rest -= part
                    self._releases.append(replace(freed, resources=part))
            if rest:
                raise ValueError("the offers do not contain all of the resources to unreserve")

    def _create(self, arguments: Message) -> Iterator[NamedOperation]:
        for volume in map(read_volume, arguments.get("volumes", ())):
            if not volume.reservations:
                raise ValueError("a persistent volume needs reserved disk")
            if find_volume(volume.persistence_id, self.volumes):
                raise ValueError(f"volume {volume.persistence_id[:140]!r} already exists")
            name = encode_volume_id(volume.persistence_id, volume.container_path)
            size = Resources({volume.disk: volume.size_bytes})
            source = self._source_of(volume.reservations[-1], size)
            self.volumes.append(name)
            disk = "" if volume.disk == "disk" else volume.disk
            yield CreateVolume("", name, source, volume.size_bytes, volume.is_shared, disk)

    def _destroy(self, arguments: Message) -> Iterator[NamedOperation]:
        for each in arguments.get("volumes", ()):
            name = self._find_volume(each)
            if volume := self._offered.pop(name, None):
                source = volume.reservation
                size = Resources({volume.disk or "disk": volume.size_bytes})
                freed = self._freed.get(source, Release(source, EMPTY, ()))
                self._freed[source] = Release(
                    source, freed.resources + size, (*freed.volumes, name)
                )
            yield DestroyVolume("", name)

    def _resize(self, arguments: Message) -> Iterator[NamedOperation]:
        if "volume" not in arguments:
            return
        size_bytes = read_volume(arguments["volume"]).size_bytes
        if "addition" in arguments:
            size_bytes += sum(read_resource(arguments["addition"]).scalars.values())
        else:
            size_bytes -= read_amount("disk", arguments["subtract"]["value"])
        yield ResizeVolume("", self._find_volume(arguments["volume"]), max(size_bytes, 0))

    def _find_volume(self, resource: Message) -> str:
        persistence_id = read_volume(resource).persistence_id
        if name := find_volume(persistence_id, self.volumes):
            return name
        raise ValueError(f"the offers do not contain volume {persistence_id[:140]!r}")
