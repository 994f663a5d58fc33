"""Translate reservations and persistent volumes.

Mesos identifies a reservation by its role, principal and labels, and Quorate by its name. A Mesos
volume also has a container path, which offers repeat, so the native volume id contains that path.
"""

import hashlib
from collections.abc import Iterable, Mapping
from typing import NamedTuple, Protocol

from protocol.messages.values import Label
from protocol.model.ids import ID_CHARACTERS_MAX
from quorate.gateway.mesos.translation import ids
from quorate.gateway.mesos.translation.values import Message, read_labels, write_labels

UNRESERVED = "*"
PRINCIPAL_LABEL = "quorate.mesos.principal"  # The principal that the ReservationInfo named.


class NativeReservation(Protocol):
    """A reservation of an offer, a listing or the master's state."""

    @property
    def id(self) -> str: ...
    @property
    def role(self) -> str: ...
    @property
    def parent(self) -> str: ...
    @property
    def is_static(self) -> bool: ...
    @property
    def principal(self) -> str: ...
    @property
    def labels(self) -> tuple[Label, ...]: ...


class ReservationKey(NamedTuple):
    """The identity of a reservation in Mesos."""

    role: str
    is_static: bool = False
    principal: str = ""
    labels: tuple[Label, ...] = ()

    @property
    def native_labels(self) -> tuple[Label, ...]:
        return (*self.labels, Label(PRINCIPAL_LABEL, self.principal))

    def derive_name(self, owner: str, parent: str = "") -> str:
        """Return the native name. `owner` is the framework's id or the operator's principal."""
        labels = sorted((each.name, each.value) for each in self.labels)
        identity = ascii((self.role, self.principal, labels, owner, parent))
        return "mesos-" + hashlib.sha256(identity.encode()).hexdigest()[:16]


def key_of(reservation: NativeReservation) -> ReservationKey:
    labels = tuple(each for each in reservation.labels if each.name != PRINCIPAL_LABEL)
    named = (each.value for each in reservation.labels if each.name == PRINCIPAL_LABEL)
    principal = next(named, reservation.principal)
    return ReservationKey(reservation.role, reservation.is_static, principal, labels)


def find_reservations(key: ReservationKey, known: Iterable[NativeReservation]) -> list[str]:
    """Return the names of the reservations that Mesos would consider equal to `key`."""

    def unordered(each: ReservationKey) -> tuple[object, ...]:
        return each.role, each.is_static, each.principal, frozenset(each.labels)

    return [each.id for each in known if unordered(key_of(each)) == unordered(key)]


def read_reservations(resource: Message) -> tuple[ReservationKey, ...]:
    """Return a Resource's reservations in either format, with the most refined one last."""
    if stack := resource.get("reservations"):
        return tuple(
            _read_key(each, each.get("role", ""), each.get("type") == "STATIC") for each in stack
        )
    role = resource.get("role", UNRESERVED)
    if role == UNRESERVED:
        return ()
    return (_read_key(resource.get("reservation", {}), role, "reservation" not in resource),)


def write_reservations(
    name: str, known: Mapping[str, NativeReservation], *, has_role: bool, has_stack: bool
) -> Message:
    """Return the reservation fields of a Resource. The empty name stands for unreserved."""
    keys: list[ReservationKey] = []
    while name in known:
        keys.insert(0, key_of(known[name]))
        name = known[name].parent
    fields: Message = {}
    if has_role:
        fields["role"] = keys[-1].role if keys else UNRESERVED
        if keys and not keys[-1].is_static:
            fields["reservation"] = _write_details(keys[-1])
    if has_stack and keys:
        fields["reservations"] = [
            {"type": "STATIC" if key.is_static else "DYNAMIC", "role": key.role}
            | _write_details(key)
            for key in keys
        ]
    return fields


def encode_volume_id(persistence_id: str, container_path: str) -> str:
    """Return the native id for a new volume. Raises: ValueError."""
    if not persistence_id:
        raise ValueError("a persistent volume needs disk.persistence.id")
    name = f"{ids.ESCAPED}{ids.escape(persistence_id)}{ids.SUFFIX}{ids.escape(container_path)}"
    if len(name) > ID_CHARACTERS_MAX:
        excess = len(name) - ID_CHARACTERS_MAX
        raise ValueError(
            f"the id and the container path of volume {persistence_id[:140]!r} are too long; "
            f"shorten them by {excess} characters"
        )
    return name


def decode_volume_id(name: str) -> tuple[str, str]:
    """Return a volume's persistence id and container path. A native volume's path is its id."""
    if not name.startswith(ids.ESCAPED):
        return name, name
    persistence_id, _, path = name.removeprefix(ids.ESCAPED).partition(ids.SUFFIX)
    return ids.unescape(persistence_id), ids.unescape(path)


def find_volume(persistence_id: str, names: Iterable[str]) -> str:
    """Return the native id of the volume with this persistence id, or "" if there is none."""
    return next((each for each in names if decode_volume_id(each)[0] == persistence_id), "")


def _read_key(info: Message, role: str, is_static: bool) -> ReservationKey:
    return ReservationKey(role, is_static, info.get("principal", ""), read_labels(info))


def _write_details(key: ReservationKey) -> Message:
    return ({"principal": key.principal} if key.principal else {}) | write_labels(key.labels)
