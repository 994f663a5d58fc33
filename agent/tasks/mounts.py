"""Prepares the volumes, the group directory and the default mounts of a container."""

import errno
import os
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from agent.containerizer.interface import ContainerSpec, MountedVolume
from agent.core.state import State
from agent.core.volumes import is_unmade
from agent.disk.enforcer import DiskEnforcer
from agent.disk.volumes import group_of, is_open_to_group, make_volume
from agent.fetcher.extract.archive import Owner
from agent.paths import Paths
from agent.tasks.group_barrier import DIRECTORY, share_directory
from protocol.messages.agent import Launch
from protocol.messages.values import HostPath, TaskDescription
from protocol.model.task import members_of


class Mounted(NamedTuple):
    """A container's mounts, and the supplementary groups for writing to shared volumes."""

    volumes: tuple[MountedVolume, ...] = ()
    groups: tuple[int, ...] = ()


class Mounts:
    """Prepares the mounts of launches. Its methods block, so call them in a thread."""

    def __init__(self, paths: Paths, disk: DiskEnforcer) -> None:
        self._paths = paths
        self._disk = disk

    def prepare(self, launch: Launch, state: State, owner: Owner) -> Mounted:
        """Prepare and return a launch's mounts. An exclusive volume is chowned to the task's user.

        Raises: OSError.
        """
        ready, groups = [], []
        group = launch.description.group
        for mount in launch.description.volumes:
            volume = state.volumes.get(mount.volume)
            if volume is None:  # The launch was just killed and its volume was deleted.
                raise FileNotFoundError(errno.ENOENT, "no such volume", mount.volume)
            path = self._paths.volume(volume.id, volume.number, volume.disk)
            if is_unmade(volume):
                make_volume(self._paths, volume, self._disk)
            if volume.is_shared and is_open_to_group(path):
                groups.append(group_of(volume.number))
            elif owner is not None and not volume.is_shared:
                os.chown(path, *owner)
            ready.append(MountedVolume(str(path), mount.path, mount.is_read_only))
        if group.size:
            first = members_of(launch.launch, group)[0]
            ready.append(MountedVolume(share_directory(self._paths, first, owner), DIRECTORY))
        return Mounted(tuple(ready), tuple(groups))


def with_default_mounts(
    spec: ContainerSpec, description: TaskDescription, defaults: Sequence[HostPath]
) -> ContainerSpec:
    """Add the agent's default mounts, except at or below a path that the task itself fills."""
    own = [each.path or each.source for each in spec.isolation.host_paths]
    own += [each.path for each in description.volumes]
    own += [each.path for each in description.container.files]
    kept = [each for each in defaults if not any(f"{each.path}/".startswith(f"{p}/") for p in own)]
    host_paths = (*kept, *spec.isolation.host_paths)
    return replace(spec, isolation=replace(spec.isolation, host_paths=host_paths)) if kept else spec
