"""Validation and events for creating, resizing and destroying volumes, for any caller.

A volume takes its reserved disk immediately. The disk returns to the reservation when the agent
confirms that the volume is deleted.
"""

from collections.abc import Mapping

from master.core.decision_builder import DecisionBuilder, put
from master.core.events import (
    VolumeCreated,
    VolumeDoomed,
    VolumeGone,
    VolumeResizing,
    VolumeSettled,
)
from master.core.records import Agent
from master.core.reservations.records import Volume
from master.core.settings import Settings
from master.core.state import State
from master.core.timers import TimerKind
from protocol.messages.values import Volume as WireVolume
from protocol.model.bounds import check_count
from protocol.model.ids import AgentId, TaskKey, check_id
from protocol.model.reasons import Reason
from protocol.resources import AMOUNT_MAX, DISKS, Resources, format_amount, is_indivisible
from protocol.support.decision import Refused

Volumes = Mapping[str, Volume]


def disk(size_bytes: int, name: str = "") -> Resources:
    """Return this many bytes of the named disk resource (`disk` by default)."""
    return Resources({name or "disk": size_bytes}) if size_bytes else Resources()


def check_disk(agent: Agent, name: str, size_bytes: int) -> Refused | None:
    """Check that the resource is a disk and can hold a volume of this size."""
    if name and not name.startswith(DISKS):
        text = f"{name[:140]!r} is not a disk resource: use disk, disk.NAME or mount.NAME"
        return Refused(Reason.BAD_RESOURCES, text)
    return check_whole(agent.id, agent.total, disk(size_bytes, name))


def check_whole(agent_id: str, total: Resources, resources: Resources) -> Refused | None:
    """Refuse a partial amount of an indivisible resource."""
    for name, amount in resources.scalars.items():
        there = total.scalars.get(name, 0)
        if is_indivisible(name) and amount != there:
            text = (
                f"{name} of agent {agent_id} cannot be divided: take all "
                f"{format_amount(name, there)} of it, not {format_amount(name, amount)}"
            )
            return Refused(Reason.BAD_RESOURCES, text)
    return None


def find_volume(agent: Agent, volumes: Volumes, name: str) -> Volume | Refused:
    """Look up a volume among the agent's or the offered ones. Refuses: UNKNOWN_VOLUME."""
    found = volumes.get(name)
    if found is None:
        where = f"agent {agent.id} has" if volumes is agent.volumes else "the offers have"
        return Refused(Reason.UNKNOWN_VOLUME, f"{where} no volume {name[:140]!r}")
    return found


def check_new(
    state: State, agent: Agent, volumes: Mapping[str, object], name: str, settings: Settings
) -> Refused | None:
    """Check that the agent supports another volume and that the name is valid and unused."""
    if agent.id in state.soft.agent_links and agent.id not in state.soft.keepers:
        text = f"agent {agent.id} of version {agent.version} does not support volumes: upgrade it"
        return Refused(Reason.AGENT_TOO_OLD, text)
    if error := check_id(name):
        return Refused(Reason.BAD_ID, f"volume {name[:140]!r}: {error}")
    if name in volumes:
        text = f"agent {agent.id} already has a volume {name}; choose another name"
        return Refused(Reason.DUPLICATE_VOLUME, text)
    return check_count("volumes on the agent", len(volumes) + 1, settings.agent_volumes_max)


def check_size(name: str, size_bytes: int) -> Refused | None:
    """Check that a volume size is in range."""
    if 0 < size_bytes <= AMOUNT_MAX:
        return None
    text = f"volume {name} would have {size_bytes} bytes, 1 to {AMOUNT_MAX} are allowed"
    return Refused(Reason.BAD_RESOURCES, text)


def check_change(state: State, agent: Agent, volume: Volume, verb: str) -> Refused | None:
    """Check that the volume has no pending change, and no users if it is to be destroyed."""
    name = f"volume {volume.id} of agent {agent.id}"
    if not volume.is_settled:
        text = f"{name} is {volume.state.name.lower()}; wait until the agent has finished"
        return Refused(Reason.VOLUME_BUSY, text)
    if verb == "destroy" and (users := users_of(state, agent, volume.id)):
        text = f"{name} is in use by {', '.join(users[:5])}; stop these tasks first"
        return Refused(Reason.VOLUME_IN_USE, text)
    return None


def users_of(state: State, agent: Agent, name: str) -> list[TaskKey]:
    """Return the tasks that mount the volume."""
    return [
        key
        for key in agent.tasks
        if any(mount.volume == name for mount in state.tasks[key].description.volumes)
    ]


def create_volume(
    builder: DecisionBuilder, agent: Agent, volume: WireVolume, operation: str
) -> Volume:
    """Create the volume and return its record."""
    builder.events.append(VolumeCreated(agent.id, volume, operation))
    made = volume_of(volume, operation, builder.now_ns)
    send_volume(builder, agent.id, made, volume.role)
    return made


def resize_volume(
    builder: DecisionBuilder,
    agent: Agent,
    volume: Volume,
    role: str,
    size_bytes: int,
    operation: str,
) -> None:
    """Request a new size for the volume."""
    builder.events.append(VolumeResizing(agent.id, volume.id, size_bytes, operation))
    volume.wanted_bytes = size_bytes  # `volume` is a copy.
    send_volume(builder, agent.id, volume, role)


def destroy_volume(
    builder: DecisionBuilder, agent: Agent, volume: Volume, role: str, operation: str
) -> None:
    """Mark the volume for deletion."""
    builder.events.append(VolumeDoomed(agent.id, volume.id, operation))
    volume.is_doomed = True  # `volume` is a copy.
    send_volume(builder, agent.id, volume, role)


def send_volume(builder: DecisionBuilder, agent_id: AgentId, volume: Volume, role: str) -> None:
    """Send the volume's desired state to the agent, and resend it until it is confirmed."""
    batches = builder.rare_effects.removed if volume.is_doomed else builder.rare_effects.ensured
    put(batches, agent_id, volume.to_wire(role))
    key = (agent_id, volume.id)
    builder.set_timer(TimerKind.VOLUME_RETRY, key, builder.settings.volume_resend_ns)


def volume_of(created: WireVolume, operation: str, now_ns: int) -> Volume:
    """Build the record of a new volume."""
    return Volume(
        id=created.id,
        number=created.number,
        reservation=created.reservation,
        wanted_bytes=created.size_bytes,
        is_shared=created.is_shared,
        principal=created.principal,
        framework_id=created.framework_id,
        operation=operation,
        made_ns=now_ns,
        disk=created.disk,
    )


def apply_created(state: State, event: VolumeCreated) -> None:
    agent = state.agents[AgentId(event.agent_id)]
    created = event.volume
    assert created.id not in agent.volumes
    assert created.reservation in agent.reservations
    agent.volumes[created.id] = volume_of(created, event.operation_id, state.now_ns)
    state.volumes_next = max(state.volumes_next, created.number + 1)


def apply_resizing(state: State, event: VolumeResizing) -> None:
    volume = state.agents[AgentId(event.agent_id)].volumes[event.volume]
    assert volume.is_settled
    volume.wanted_bytes, volume.operation, volume.fault = event.size_bytes, event.operation_id, ""


def apply_doomed(state: State, event: VolumeDoomed) -> None:
    volume = state.agents[AgentId(event.agent_id)].volumes[event.volume]
    assert volume.is_settled
    volume.is_doomed, volume.operation, volume.fault = True, event.operation_id, ""


def apply_settled(state: State, event: VolumeSettled) -> None:
    volume = state.agents[AgentId(event.agent_id)].volumes[event.volume]
    volume.wanted_bytes = volume.kept_bytes = event.size_bytes
    volume.operation, volume.fault = "", event.fault


def apply_gone(state: State, event: VolumeGone) -> None:
    del state.agents[AgentId(event.agent_id)].volumes[event.volume]
