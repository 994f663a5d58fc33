"""Keeps the secrets of running tasks on a tmpfs, so that they never reach the agent's disk.

    <tmpfs>/quorate-<uid>/<agent>/<launch>/
        named/      the secrets that the task gets as secrets/NAME
        files/      the secrets that the task gets as files at other paths, by the file's index
        private/    the secret variables, and the files of an OCI runtime, which repeat them

The copies outlive the agent's process, so checks and exec sessions work after a restart.
"""

import contextlib
import os
import stat
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from agent.containerizer.host_features import name_tree
from agent.containerizer.interface import ContainerSpec, MountedVolume
from agent.containerizer.secret_storage import MEMORY, locate_copies, write_variables
from agent.disk.walk import remove_tree
from agent.fetcher.extract.archive import Owner
from agent.paths import Paths
from protocol.messages.values import Container
from protocol.model.container_validation import SECRET_FILES, SECRETS

OWNER = "work_dir"  # Name of a symlink to the work directory of the agent that owns the secrets.
SECRET_MODE = 0o400


def find_tmpfs() -> str:
    """Return a writable tmpfs mount point, or "" if there is none."""
    with open("/proc/self/mounts", encoding="utf-8") as file:
        mounted = {fields[1]: fields[2] for fields in map(str.split, file)}
    usable = (path for path in MEMORY if mounted.get(path) == "tmpfs" and os.access(path, os.W_OK))
    return next(usable, "")


def find_secret_copies() -> str:
    """Return the directory that all agents of this user share, or "" if there is no tmpfs."""
    tmpfs = find_tmpfs()
    return tmpfs and locate_copies(tmpfs)


class SecretCopies:
    """The copies of one agent. The methods block, so call them in a thread."""

    def __init__(self, paths: Paths) -> None:
        self.mode = 0o700  # Mode of the directory that holds the secrets of all tasks.
        self._paths = paths
        self._memory = Path(find_secret_copies(), name_tree(str(paths.work_dir)))

    def add_to(
        self, spec: ContainerSpec, container: Container, values: Mapping[str, bytes], owner: Owner
    ) -> ContainerSpec:
        """Write a launch's secrets, and return its spec with their mounts and variables.

        Raises: ValueError, OSError.
        """
        variables = {
            each.name: _decode_variable(each.secret, values[each.secret])
            for each in container.secret_variables
        }
        top, volumes, placed = self._make_top(spec.container), [], []
        if container.secrets:
            for name in container.secrets:
                _write(top, Path("named", name), values[name], SECRET_MODE, owner)
            volumes.append(MountedVolume(str(top / "named"), SECRETS))
        files = {index: each for index, each in enumerate(container.files) if each.secret}
        for index, file in files.items():
            copy = Path("files", str(index))
            _write(top, copy, values[file.secret], file.mode or SECRET_MODE, owner)
            if file.path.startswith("/"):
                placed.append((str(top / copy), file.path))
        if len(placed) < len(files):  # The files in the sandbox are links into this mount.
            volumes.append(MountedVolume(str(top / "files"), SECRET_FILES))
        if variables:
            write_variables(str(top / "private"), variables)
        top.chmod(0o711)  # Only now, so that the task's user cannot interfere with the writes.
        return replace(
            spec,
            volumes=(*spec.volumes, *volumes),
            placed=(*spec.placed, *placed),
            private=str(top / "private") if variables else "",
        )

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

    def _make_top(self, launch: str) -> Path:
        if not self._memory.is_absolute():
            raise ValueError(f"secrets need a tmpfs at {' or '.join(MEMORY)}, and there is none")
        for directory in (self._memory.parent, self._memory):
            make_trusted(directory)
        os.chmod(self._memory, self.mode)
        with contextlib.suppress(FileExistsError):
            (self._memory / OWNER).symlink_to(self._paths.work_dir)
        top = self._memory / launch
        remove_tree(top)
        top.mkdir(0o700)
        return top


def _write(top: Path, path: Path, content: bytes, mode: int, owner: Owner) -> None:
    """Write a file below `top`, and give it and the directories between them to the owner."""
    for parent in reversed(path.parents[:-1]):
        (top / parent).mkdir(0o700, exist_ok=True)
        if owner is not None:
            os.chown(top / parent, *owner)
    with open(top / path, "xb") as file:
        file.write(content)
        os.fchmod(file.fileno(), mode)
        if owner is not None:
            os.fchown(file.fileno(), *owner)


def _decode_variable(name: str, value: bytes) -> str:
    """Return a secret as text without its final line breaks, as `$(cat FILE)` does."""
    try:
        text = value.decode()
    except UnicodeDecodeError:  # Its message would quote a byte of the value.
        text = "\0"
    if "\0" in text:
        raise ValueError(
            f"secret {name} cannot be a variable, because it is not UTF-8 text without NUL "
            "characters; request it as a file"
        )
    return text.rstrip("\n")


def make_trusted(directory: Path) -> None:
    """Create a directory under a world-writable parent, and check that this user owns it.

    Raises: ValueError, OSError.
    """
    with contextlib.suppress(FileExistsError):
        directory.mkdir(0o711)
    found = directory.lstat()
    if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.geteuid() or found.st_mode & 0o022:
        raise ValueError(f"{directory} is not a private directory of the agent's user; remove it")
