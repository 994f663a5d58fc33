"""The host paths that no task may read, neither directly nor through the agent."""

import os
import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from agent.containerizer.linux.rootfs import MASKED_PROC_FILES
from protocol.messages.values import HostPath

# A container's own /proc and /sys lack these.
KERNEL_PATHS = (*(f"/proc/{name}" for name in MASKED_PROC_FILES), "/sys/firmware")
_PROCESS = re.compile(r"/proc/\d+(?=/|$)")


@dataclass(frozen=True, slots=True)
class MaskedPaths:
    """The paths that are masked in containers, which the agent must not read for a task either.

    `secrets` returns the real paths of the agent's secret files and directories. It is called for
    each use, because an operator may point a symbolic link at a new version.
    """

    work_dir: str = ""
    secrets: Callable[[], tuple[str, ...]] = tuple

    def check_file(self, real_path: str) -> None:
        """Raise PermissionError if a path without symbolic links is masked or is below one."""
        if self.work_dir and _is_within(real_path, self.work_dir):
            raise PermissionError("the file is inside the agent's work directory")
        if process := _PROCESS.match(real_path):
            raise PermissionError(f"{process[0]} belongs to a process outside the task")
        for path in KERNEL_PATHS:
            if _is_within(real_path, path):
                raise PermissionError(f"{path} is masked in tasks")
        for path in self.secrets():
            if _is_within(real_path, path):
                raise PermissionError(_explain(path))

    def check_directory(self, directory: str) -> None:
        """Raise ValueError if a directory is below a masked path or contains one."""
        real_path = os.path.realpath(directory)
        if self.work_dir and _overlap(real_path, self.work_dir):
            raise ValueError(f"the directory overlaps the agent's work directory {self.work_dir}")
        for path in ("/proc", *KERNEL_PATHS, *self.secrets()):
            if _overlap(real_path, path):
                raise ValueError(f"the directory overlaps {path}, which is masked in tasks")

    def check_host_paths(self, mounts: Iterable[HostPath], sandbox: str) -> None:
        """Raise ValueError if a mount would show a secret above the sandbox.

        The container masks secrets everywhere else, but a mask there would cover the sandbox.
        """
        for mount in mounts:
            for path in self.secrets():
                if not _overlap(path, mount.source):
                    continue
                below = os.path.relpath(path, mount.source) if len(path) > len(mount.source) else ""
                if _is_within(sandbox, os.path.normpath(f"{mount.path or mount.source}/{below}")):
                    raise ValueError(f"host path {mount.source}: {_explain(path)}")


def _explain(path: str) -> str:
    return (
        f"{path} holds secrets and is masked in tasks; "
        "a task requests the secrets of its role with --secret"
    )


def _is_within(path: str, top: str) -> bool:
    return os.path.commonpath((path, top)) == top


def _overlap(first: str, second: str) -> bool:
    return _is_within(first, second) or _is_within(second, first)
