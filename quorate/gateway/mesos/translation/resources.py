"""Translate resources. Mesos gives memory and disk in MiB, and other amounts as decimals."""

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from protocol.messages.values import Volume
from protocol.model.ranges import merge_ranges
from protocol.resources import AMOUNT_MAX, DISKS, EMPTY, Resources, kind_of, sum_resources
from quorate.gateway.mesos.translation.reservations import (
    NativeReservation,
    ReservationKey,
    decode_volume_id,
    read_reservations,
    write_reservations,
)
from quorate.gateway.mesos.translation.values import Message

MIB = 1 << 20
SOURCE_TYPES = {"disk": "PATH", "mount": "MOUNT"}  # By the prefix of an additional disk's name.


@dataclass(frozen=True, slots=True)
class ResourceFormat:
    """The fields that a reader expects. The default has both formats, as Mesos' endpoints do."""

    allocation_role: str = ""
    has_role: bool = True  # `role` and `reservation`, for readers without RESERVATION_REFINEMENT.
    has_stack: bool = True  # `reservations`.
    is_revocable: bool = False


ENDPOINT_FORMAT = ResourceFormat()


class VolumeRequest(NamedTuple):
    """The persistent volume that a Resource describes."""

    persistence_id: str
    container_path: str
    is_read_only: bool
    is_shared: bool
    disk: str  # The name of the native disk resource.
    size_bytes: int
    reservations: tuple[ReservationKey, ...]


def read_amount(name: str, value: float | str) -> int:
    """Convert a scalar to the native unit, after rounding it to three decimals as Mesos does."""
    number = float(value)
    if not math.isfinite(number) or not 0 <= number <= AMOUNT_MAX:
        raise ValueError(f"resource {name[:64]!r} has the invalid amount {value}")
    thousandths = round(number * 1000)
    return thousandths * MIB // 1000 if kind_of(name) == "size" else thousandths


def write_amount(name: str, amount: int) -> float:
    """Convert a native amount to a scalar. A size is rounded down, so that it can be claimed."""
    if kind_of(name) == "size":
        return ((amount + 1) * 1000 - 1) // MIB / 1000
    return amount / 1000


def read_resource(resource: Message) -> Resources:
    """Return the amount of one Resource, whatever its reservations are."""
    name = _native_name(resource)
    kind = str(resource.get("type", "")).lower()
    if kind not in ("scalar", "ranges", "set") or kind not in resource:
        raise ValueError(f"resource {name[:64]!r} needs a type and a value of that type")
    value = resource[kind]
    if kind == "scalar":
        amount = read_amount(name, value.get("value", 0))
        return Resources({name: amount}) if amount else EMPTY
    if kind == "set":
        items = tuple(sorted(set(value.get("item", ()))))
        return Resources(sets={name: items}) if items else EMPTY
    spans = [(each.get("begin", 0), each.get("end", 0)) for each in value.get("range", ())]
    if any(first > last for first, last in spans):
        raise ValueError(f"resource {name[:64]!r} has a range that ends before it begins")
    return Resources(ranges={name: merge_ranges(spans)}) if spans else EMPTY


def read_resources(listed: Iterable[Message]) -> Resources:
    """Return the sum of the resources, without persistent volumes."""
    return sum_resources(read_resource(each) for each in listed if not is_volume(each))


def read_by_reservation(listed: Iterable[Message]) -> dict[tuple[ReservationKey, ...], Resources]:
    """Return the sum for each stack of reservations, without persistent volumes."""
    sums: dict[tuple[ReservationKey, ...], Resources] = {}
    for each in listed:
        if not is_volume(each) and (amount := read_resource(each)):
            stack = read_reservations(each)
            sums[stack] = sums.get(stack, EMPTY) + amount
    return sums


def is_volume(resource: Message) -> bool:
    return "persistence" in resource.get("disk", ())


def read_volume(resource: Message) -> VolumeRequest:
    if not is_volume(resource):
        raise ValueError("a persistent volume needs the field disk.persistence")
    name, disk = _native_name(resource), resource["disk"]
    mount = disk.get("volume", {})
    return VolumeRequest(
        persistence_id=disk["persistence"].get("id", ""),
        container_path=mount.get("container_path", ""),
        is_read_only=mount.get("mode") == "RO",
        is_shared="shared" in resource,
        disk=name,
        size_bytes=read_resource(resource).scalars.get(name, 0),
        reservations=read_reservations(resource),
    )


def write_resources(
    resources: Resources,
    form: ResourceFormat = ENDPOINT_FORMAT,
    reservation: str = "",
    known: Mapping[str, NativeReservation] | None = None,
) -> list[Message]:
    """Return the Resource messages of unreserved resources, or of one reservation in `known`."""
    common = write_reservations(
        reservation, known or {}, has_role=form.has_role, has_stack=form.has_stack
    )
    if form.allocation_role:
        common["allocation_info"] = {"role": form.allocation_role}
    if form.is_revocable:
        common["revocable"] = {}
    listed = [_write_scalar(name, amount) | common for name, amount in resources.scalars.items()]
    for name, spans in resources.ranges.items():
        ranges = {"range": [{"begin": first, "end": last} for first, last in spans]}
        listed.append({"name": name, "type": "RANGES", "ranges": ranges, **common})
    for name, items in resources.sets.items():
        listed.append({"name": name, "type": "SET", "set": {"item": list(items)}, **common})
    return listed


def write_with_reservations(
    total: Resources,
    reserved: Mapping[str, Resources],
    known: Mapping[str, NativeReservation],
    form: ResourceFormat = ENDPOINT_FORMAT,
) -> list[Message]:
    """Return the messages of `total`, of which `reserved` lists the parts by reservation name."""
    listed = []
    for name, part in reserved.items():
        listed += write_resources(part, form, name, known)
        total -= total & part
    return listed + write_resources(total, form)


def write_volume(
    volume: Volume, known: Mapping[str, NativeReservation], form: ResourceFormat = ENDPOINT_FORMAT
) -> Message:
    size = Resources({volume.disk or "disk": volume.size_bytes})
    (resource,) = write_resources(size, form, volume.reservation, known)
    persistence_id, path = decode_volume_id(volume.id)
    principal = {"principal": volume.principal} if volume.principal else {}
    resource["disk"] = resource.get("disk", {}) | {
        "persistence": {"id": persistence_id, **principal},
        "volume": {"container_path": path, "mode": "RW"},
    }
    return resource | ({"shared": {}} if volume.is_shared else {})


def _write_scalar(name: str, amount: int) -> Message:
    resource = {"name": name, "type": "SCALAR", "scalar": {"value": write_amount(name, amount)}}
    if not name.startswith(DISKS):
        return resource
    prefix, _, root = name.partition(".")
    kind = SOURCE_TYPES[prefix]
    source = {"type": kind, kind.lower(): {"root": root}}
    return resource | {"name": "disk", "disk": {"source": source}}


def _native_name(resource: Message) -> str:
    source = resource.get("disk", {}).get("source", {})
    for prefix, kind in SOURCE_TYPES.items():
        if source.get("type") == kind:
            return f"{prefix}.{source.get(kind.lower(), {}).get('root', '')}"
    return str(resource.get("name", ""))
