"""Prepares the volumes and the group directory that are mounted into a sandbox."""

import errno
import os
from typing import NamedTuple

from agent.containerizer.interface import MountedVolume
from agent.core.state import State
from agent.core.volumes import is_unmade
from agent.disk.enforcer import DiskEnforcer
from agent.disk.volumes import group_of, is_open_to_group, make_volume
from agent.fetcher.extract.archive import Owner
from agent.paths import Paths
from agent.tasks.group_barrier import DIRECTORY, share_directory
from protocol.messages.agent import Launch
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
