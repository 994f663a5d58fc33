"""The names by which a user can refer to each kind of object."""

from collections.abc import Callable
from typing import Any

from protocol.messages.operator import (
    AgentView,
    BookingView,
    FrameworkView,
    MasterView,
    OfferView,
    OperationView,
    PolicyView,
    QuotaView,
    ReservationView,
    RoleView,
    TaskView,
    VolumeView,
    WindowView,
)

NAMES: dict[type, Callable[[Any], tuple[str, ...]]] = {
    TaskView: lambda v: (f"{v.status.framework_id}/{v.status.task_id}", v.status.task_id),
    AgentView: lambda v: (v.agent_id, v.hostname),
    FrameworkView: lambda v: (v.framework_id, v.name),
    MasterView: lambda v: (v.address,),
    OfferView: lambda v: (v.offer_id,),
    OperationView: lambda v: (
        f"{v.status.framework_id}/{v.status.operation_id}",
        v.status.operation_id,
    ),
    RoleView: lambda v: (v.role,),
    QuotaView: lambda v: (v.role,),
    PolicyView: lambda v: (v.role,),
    ReservationView: lambda v: (f"{v.agent_id}/{v.reservation.id}", v.reservation.id),
    BookingView: lambda v: (v.booking.id,),
    VolumeView: lambda v: (f"{v.agent_id}/{v.volume.id}", v.volume.id),
    WindowView: lambda v: (v.name,),
}


def names_of(view: Any) -> tuple[str, ...]:
    """Return an object's unique ID, followed by its short name if it has one."""
    return NAMES[type(view)](view)
