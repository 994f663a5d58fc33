"""Prepares the volumes, the group directory and the secrets that are mounted into a sandbox.

Secrets are copied to a tmpfs, at `<tmpfs>/quorate-<uid>/<agent>/<launch>/`, so that the operator's
original is the only copy on disk.
"""

import contextlib
import errno
import os
import stat
from pathlib import Path
from typing import NamedTuple

from agent.config import AgentConfig
from agent.containerizer.host_features import name_tree
from agent.containerizer.interface import MountedVolume
from agent.core.state import State
from agent.core.volumes import is_unmade
from agent.disk.enforcer import DiskEnforcer
from agent.disk.volumes import group_of, is_open_to_group, make_volume
from agent.disk.walk import remove_tree
from agent.fetcher.extract.archive import Owner
from agent.paths import Paths
from agent.tasks.group_barrier import DIRECTORY, share_directory
from agent.tasks.secret_copies import MEMORY, find_secret_copies
from protocol.messages.agent import Launch
from protocol.model.container_validation import SECRETS
from protocol.model.task import members_of

SECRET_BYTES_MAX = 1 << 20
OWNER = "work_dir"  # Name of a symlink to the work directory of the agent that owns the secrets.


class Mounted(NamedTuple):
    """A container's mounts, and the supplementary groups for writing to shared volumes."""

    volumes: tuple[MountedVolume, ...] = ()
    groups: tuple[int, ...] = ()


class Mounts:
    """Prepares the mounts of launches. Its methods block, so call them in a thread."""

    def __init__(self, config: AgentConfig, paths: Paths, disk: DiskEnforcer) -> None:
        self.mode = 0o700  # Mode of the directory that holds the secrets of all tasks.
        self._secrets = config.secrets_dir
        self._paths = paths
        self._disk = disk
        self._memory = Path(find_secret_copies(), name_tree(str(paths.work_dir)))

    def prepare(self, launch: Launch, state: State, owner: Owner) -> Mounted:
        """Prepare and return a launch's mounts. An exclusive volume is chowned to the task's user.

        Raises: OSError; ValueError if a mount is not allowed.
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
        if launch.description.container.secrets:
            directory = self._copy_secrets(launch, owner)
            ready.append(MountedVolume(str(directory), SECRETS))
        return Mounted(tuple(ready), tuple(groups))

    def clear(self, launch: int) -> None:
        """Delete the secrets of an ended launch."""
        if self._memory.is_absolute():
            remove_tree(self._memory / str(launch))

    def sweep(self) -> None:
        """Delete the secrets of launches without a container and of deleted work directories."""
        for agent in self._memory.parent.glob("*"):
            if (agent / OWNER).is_symlink() and not (agent / OWNER).exists():
                remove_tree(agent)
        for path in self._memory.glob("[1-9]*"):
            if not self._paths.container(int(path.name)).exists():
                self.clear(int(path.name))

    def _copy_secrets(self, launch: Launch, owner: Owner) -> Path:
        contents = {
            name: self._read_secret(launch.role, name)
            for name in launch.description.container.secrets
        }
        for directory in (self._memory.parent, self._memory):
            make_trusted(directory)
        os.chmod(self._memory, self.mode)
        with contextlib.suppress(FileExistsError):
            (self._memory / OWNER).symlink_to(self._paths.work_dir)
        directory = self._memory / str(launch.launch)
        remove_tree(directory)
        directory.mkdir(0o700)
        for name, content in contents.items():
            flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
            with open(os.open(directory / name, flags, 0o400), "wb") as file:
                file.write(content)
                if owner is not None:
                    os.fchown(file.fileno(), *owner)
        if owner is not None:
            os.chown(directory, *owner)
        return directory

    def _read_secret(self, role: str, name: str) -> bytes:
        """Read the secret of a role, or else of its nearest ancestor that has one."""
        if not self._secrets:
            raise ValueError("this agent has no secrets (set secrets_dir)")
        if not self._memory.is_absolute():
            raise ValueError(f"secrets need a tmpfs at {' or '.join(MEMORY)}, and there is none")
        parts = role.split("/")
        for depth in range(len(parts), -1, -1):
            path = Path(self._secrets, *parts[:depth], name)
            if path.is_file():
                with path.open("rb") as file:
                    content = file.read(SECRET_BYTES_MAX + 1)
                if len(content) > SECRET_BYTES_MAX:
                    raise ValueError(f"secret {name} has more than {SECRET_BYTES_MAX} bytes")
                return content
        raise ValueError(f"this agent has no secret {name} for role {role}")


def make_trusted(directory: Path) -> None:
    """Create a directory under a world-writable parent, and check that this user owns it.

    Raises: ValueError, OSError.
    """
    with contextlib.suppress(FileExistsError):
        directory.mkdir(0o711)
    found = directory.lstat()
    if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.geteuid() or found.st_mode & 0o022:
        raise ValueError(f"{directory} is not a private directory of the agent's user; remove it")
