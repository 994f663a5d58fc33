"""The layout of the agent's work directory, and symlink-safe access to files that tasks own.

<work_dir>/
  lock                              locked while an agent runs; contains its pid
  log/                              the checkpoint
  disk                              detected disk size in bytes, if none was configured
  port                              the last listening port, reused after a restart
  usage                             counted usage of each container, for the next start
  cache/                            the fetcher cache
  archives/                         archives that are unpacked once and shared by tasks
  uploads/                          the cache of content that users uploaded to the masters
  runtime/                          the Python environment that tasks may ask for
  images/                           the image store
  roots/<launch>/                   writable layer of an image, or a container's /tmp and /var/tmp
  etc/                              the containers' copies of /etc/hosts and /etc/resolv.conf
  identity/secret                   the secret of an agent that has joined with a token
  executors.key                     key from which executor tokens are derived
  volumes/<volume>.<number>/        persistent volumes; other disks have them in quorate/
  groups/<launch>/                  directory shared by a task group until its last task ends
  containers/<launch>/              the containerizer's runtime directory
  network/<launch>/                 network state of a container with its own network
  sandboxes/<framework>/<task>.<launch>/   working directory of a task, with stdout and stderr
"""

import errno
import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from protocol.model.ids import check_id

NO_DISKS: Mapping[str, str] = {}
DEPTH_MAX = 64  # Maximum number of components in a path inside a sandbox.


@dataclass(frozen=True, slots=True)
class Sandbox:
    """A sandbox on disk. Its launch may have ended long ago."""

    framework_id: str
    task_id: str
    launch: int
    path: Path


class Paths:
    """The paths in one agent's work directory."""

    def __init__(self, work_dir: str, disks: Mapping[str, str] = NO_DISKS) -> None:
        """`disks` maps resource names to the directories of the additional disks."""
        self.disks = {name: Path(path, "quorate") for name, path in disks.items()}
        self.work_dir = Path(work_dir).absolute()
        self.lock = self.work_dir / "lock"
        self.log = self.work_dir / "log"
        self.disk = self.work_dir / "disk"
        self.port = self.work_dir / "port"
        self.usage = self.work_dir / "usage"
        self.containers = self.work_dir / "containers"
        self.sandboxes = self.work_dir / "sandboxes"
        self.cache = self.work_dir / "cache"
        self.archives = self.work_dir / "archives"
        self.uploads = self.work_dir / "uploads"
        self.runtime = self.work_dir / "runtime"
        self.images = self.work_dir / "images"
        self.roots = self.work_dir / "roots"
        self.volumes = self.work_dir / "volumes"
        self.network = self.work_dir / "network"
        self.executors_key = self.work_dir / "executors.key"
        self.secret = self.work_dir / "identity" / "secret"
        self.refusal = self.work_dir / "identity" / "refusal"  # Why the masters refuse the agent.
        self.groups = self.work_dir / "groups"

    def container(self, launch: int) -> Path:
        """Return the containerizer's runtime directory for a launch."""
        assert launch > 0
        return self.containers / str(launch)

    def group(self, first: int) -> Path:
        """Return the shared directory of a task group, which is named after its first launch."""
        assert first > 0
        return self.groups / str(first)

    def root(self, launch: int) -> Path:
        """Return the directory for a container's writes outside its sandbox and volumes."""
        assert launch > 0
        return self.roots / str(launch)

    def volume(self, name: str, number: int, disk: str = "") -> Path:
        """Return the directory of a persistent volume.

        Raises: FileNotFoundError if the disk is no longer configured or is not mounted.
        """
        assert check_id(name) is None
        assert number > 0
        if not disk or disk == "disk":
            return self.volumes / f"{name}.{number}"
        directory = self.disks.get(disk)
        if directory is None or not directory.is_dir():
            raise FileNotFoundError(errno.ENOENT, "the disk is not available", disk)
        return directory / f"{name}.{number}"

    def sandbox(self, framework_id: str, task_id: str, launch: int) -> Path:
        """Return the sandbox directory of a launch."""
        assert check_id(framework_id) is None
        assert check_id(task_id) is None
        assert launch > 0
        return self.sandboxes / framework_id / f"{task_id}.{launch}"

    def newest_sandbox(self, framework_id: str, task_id: str) -> Sandbox | None:
        """Return the sandbox of a task's latest launch, or None if no sandbox exists."""
        if check_id(framework_id) is not None or check_id(task_id) is not None:
            return None
        found = [
            sandbox for sandbox in self._sandboxes_of(framework_id) if sandbox.task_id == task_id
        ]
        return max(found, key=lambda sandbox: sandbox.launch, default=None)

    def all_sandboxes(self) -> list[Sandbox]:
        """Return all sandboxes on disk."""
        try:
            frameworks = sorted(os.listdir(self.sandboxes))
        except FileNotFoundError:
            return []
        return [sandbox for name in frameworks for sandbox in self._sandboxes_of(name)]

    def _sandboxes_of(self, framework_id: str) -> list[Sandbox]:
        directory = self.sandboxes / framework_id
        try:
            names = sorted(os.listdir(directory))
        except (FileNotFoundError, NotADirectoryError):
            return []
        split = ((name, *name.rpartition(".")[::2]) for name in names)
        return [
            Sandbox(framework_id, task, int(launch), directory / name)
            for name, task, launch in split
            if task and launch.isdecimal()
        ]


def split_inside(name: str) -> tuple[str, ...]:
    """Split a relative path into components, and check that it stays inside its base directory.

    Raises: ValueError if the path is invalid, is absolute or contains "..".
    """
    if not name or "\0" in name:
        raise ValueError(f"{name!r} is not a file name")
    if name.startswith("/"):
        raise ValueError(f"{name!r} is absolute")
    parts = tuple(part for part in name.split("/") if part not in ("", "."))
    if ".." in parts:
        raise ValueError(f"{name!r} leads out of the sandbox")
    if not parts or len(parts) > DEPTH_MAX:
        raise ValueError(f"{name!r} is not a file name")
    return parts


def open_parent(root: int, parts: tuple[str, ...], *, is_making: bool = False) -> int:
    """Open the parent directory of the last component without following symlinks.

    `is_making` creates missing directories. The caller closes the returned file descriptor.

    Raises: OSError, including when a component is a symlink.
    """
    directory = os.dup(root)
    try:
        for part in parts[:-1]:
            if is_making:
                _make_directory(directory, part)
            below = os.open(part, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=directory)
            os.close(directory)
            directory = below
    except BaseException:
        os.close(directory)
        raise
    return directory


def open_inside(root: int, parts: tuple[str, ...], flags: int, mode: int = 0o600) -> int:
    """Open a file below `root` without following symlinks or blocking on a FIFO.

    Raises: OSError.
    """
    parent = open_parent(root, parts)
    try:
        flags |= os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
        return os.open(parts[-1], flags, mode, dir_fd=parent)
    finally:
        os.close(parent)


def _make_directory(parent: int, name: str) -> None:
    try:
        os.mkdir(name, 0o755, dir_fd=parent)
    except FileExistsError:
        return
