"""Decisions about persistent volumes, which belong to a role and outlive tasks.

Creation and deletion are checkpointed before they start. Both are idempotent and are resumed after
a restart. The master repeats its request until the agent reports the desired state.
"""

from collections.abc import Container
from dataclasses import dataclass, replace

from agent.core.effects import MakeVolume, SendReports, WipeVolume
from agent.core.events import VolumeDropped, VolumeKept, VolumeWiped
from agent.core.state import VOLUMES_MAX, Reason, State
from agent.core.status_updates import Outcome
from protocol.messages.agent import Launch, VolumeReport
from protocol.messages.values import Volume, VolumeState
from protocol.model.ids import check_id
from protocol.model.task import members_of
from protocol.support.decision import Decision, Refused


@dataclass(frozen=True, slots=True)
class KeepVolume:
    """The master requests that a volume exist with the given size."""

    volume: Volume


@dataclass(frozen=True, slots=True)
class RemoveVolume:
    """The master requests the deletion of a volume."""

    volume: Volume


@dataclass(frozen=True, slots=True)
class VolumeMade:
    """The volume's directory exists, and its data fits its size."""

    volume: Volume


@dataclass(frozen=True, slots=True)
class VolumeNotMade:
    """The volume could not be created, or its data exceeds the requested size."""

    volume: Volume
    message: str


@dataclass(frozen=True, slots=True)
class VolumeDeleted:
    """The volume's data was deleted."""

    volume: str
    number: int


def decide_keep(state: State, command: KeepVolume) -> Outcome:
    """Create or resize a volume. The master gets a report in every case."""
    volume = command.volume
    known = state.volumes.get(volume.id)
    error = ""
    if (wrong := check_id(volume.id)) or volume.number < 1 or volume.size_bytes < 1:
        error = f"invalid volume: {wrong or 'the number or the size is missing'}"
    elif known is not None and known.number != volume.number:
        error = f"the agent already has volume {known.number} with this name"
    elif volume.number in state.dropped:
        error = "the volume is being deleted"
    elif known is None and len(state.volumes) >= VOLUMES_MAX:
        error = f"the agent has reached its limit of {VOLUMES_MAX} volumes"
    if error:
        return Decision(effects=(_report(volume, VolumeState.FAILED, error),))
    if known is None:
        made = replace(volume, state=VolumeState.CREATING)
        return Decision(events=(VolumeKept(made),), effects=(MakeVolume(made),))
    return Decision(effects=(MakeVolume(replace(volume, state=known.state)),))


def decide_remove(state: State, command: RemoveVolume) -> Outcome:
    """Delete a volume. An unknown volume is reported as gone.

    Refuses: VOLUME_IN_USE while a task mounts it. The master retries.
    """
    volume = command.volume
    if volume.number in state.dropped:
        return Decision(effects=(_wipe(state, volume.id, volume.number),))
    known = state.volumes.get(volume.id)
    if known is None or known.number != volume.number:
        return Decision(effects=(_report(volume, VolumeState.GONE),))
    if is_mounted(state, volume.id):
        return Refused(Reason.VOLUME_IN_USE, f"volume {volume.id}")
    dropped = VolumeDropped(volume.id, volume.number)
    wipe = WipeVolume(volume.id, volume.number, known.disk)
    return Decision(events=(dropped,), effects=(wipe,))


def decide_made(state: State, command: VolumeMade) -> Outcome:
    """Report the volume as ready.

    Refuses: UNKNOWN_VOLUME if its deletion was requested in the meantime.
    """
    volume = command.volume
    known = state.volumes.get(volume.id)
    if known is None or known.number != volume.number:
        return Refused(Reason.UNKNOWN_VOLUME, f"volume {volume.id}")
    ready = replace(volume, state=VolumeState.READY)
    events = () if known == ready else (VolumeKept(ready),)
    return Decision(events=events, effects=(_report(ready, VolumeState.READY),))


def decide_not_made(state: State, command: VolumeNotMade) -> Outcome:
    """Report the failure, and forget the volume unless it was ready before or is mounted.

    A volume that a launched task mounts may still be created, and its name must not be reused
    before that task ends.

    Refuses: UNKNOWN_VOLUME if its deletion was requested in the meantime.
    """
    volume = command.volume
    known = state.volumes.get(volume.id)
    if known is None or known.number != volume.number:
        return Refused(Reason.UNKNOWN_VOLUME, f"volume {volume.id}")
    report = _report(volume, VolumeState.FAILED, command.message)
    if known.state is VolumeState.READY or is_mounted(state, volume.id):
        return Decision(effects=(report,))
    dropped = VolumeDropped(volume.id, volume.number)
    wiped = VolumeWiped(volume.id, volume.number)
    return Decision(events=(dropped, wiped), effects=(report,))


def decide_deleted(state: State, command: VolumeDeleted) -> Outcome:
    """Report the volume as gone.

    Refuses: UNKNOWN_VOLUME for a duplicate.
    """
    if command.number not in state.dropped:
        return Refused(Reason.UNKNOWN_VOLUME, f"volume {command.volume}")
    gone = _report(Volume(command.volume, command.number), VolumeState.GONE)
    return Decision(events=(VolumeWiped(command.volume, command.number),), effects=(gone,))


def unfinished(state: State) -> tuple[MakeVolume | WipeVolume, ...]:
    """Return the creations and deletions to resume at startup."""
    makes = (MakeVolume(each) for each in state.volumes.values() if is_unmade(each))
    wipes = (_wipe(state, name, number) for number, name in state.dropped.items())
    return (*makes, *wipes)


def is_unmade(volume: Volume) -> bool:
    return volume.state is not VolumeState.READY


def is_mounted(state: State, name: str, group: Container[int] = ()) -> bool:
    """Return whether a live task outside `group` mounts the volume."""
    return any(
        mount.volume == name
        for launch in state.live.values()
        if launch not in group
        for mount in state.tasks[launch].description.volumes
    )


def validate_volume_mounts(state: State, launch: Launch) -> str:
    """Return the reason why the task cannot mount its volumes, or "". Its group may share them."""
    group = members_of(launch.launch, launch.description.group)
    for mount in launch.description.volumes:
        known = state.volumes.get(mount.volume)
        if known is None:
            return f"the agent does not have volume {mount.volume!r}"
        if not known.is_shared and is_mounted(state, known.id, group):
            return f"another task is using volume {mount.volume!r}"
    return ""


def apply_kept(state: State, event: VolumeKept) -> None:
    """Store a volume's state and size."""
    known = state.volumes.get(event.volume.id)
    assert known is None or known.number == event.volume.number
    state.volumes[event.volume.id] = event.volume


def apply_dropped(state: State, event: VolumeDropped) -> None:
    """Mark the volume as being deleted, so that no task can mount it."""
    volume = state.volumes.pop(event.volume)
    assert volume.number == event.number
    state.dropped[event.number] = event.volume
    if volume.disk:
        state.dropped_on[event.number] = volume.disk


def apply_wiped(state: State, event: VolumeWiped) -> None:
    """Forget a volume whose deletion has finished."""
    del state.dropped[event.number]
    state.dropped_on.pop(event.number, None)


def _wipe(state: State, name: str, number: int) -> WipeVolume:
    return WipeVolume(name, number, state.dropped_on.get(number, ""))


def _report(volume: Volume, volume_state: VolumeState, message: str = "") -> SendReports:
    return SendReports((VolumeReport(replace(volume, state=volume_state), message),))
