"""The world-writable directories of a container: /tmp, /var/tmp and /var/lock.

/tmp and /var/tmp are in the container's `changes` directory, so they count as its disk. An image
has them in its overlay, and a view of the host gets bind mounts. Without `changes` they are in
memory.
"""

import contextlib
import os

from agent.containerizer.linux.mounts import MS_BIND, NOSUID_NODEV, mount, open_tree, restrict
from agent.containerizer.runtime_dir import LaunchSpec

TMP, VAR_TMP = "/tmp", "/var/tmp"  # noqa: S108
RUN_LOCK, VAR_LOCK = "/run/lock", "/var/lock"
STICKY_MODE = 0o1777


def open_temporary_dirs(spec: LaunchSpec, owner: int) -> list[tuple[int, str]]:
    """Create /tmp and /var/tmp for a view of the host, and return their mounts and targets.

    `owner` is the host uid of the container's root user.

    Raises: OSError.
    """
    if spec.layers or not spec.changes:
        return []
    opened = []
    for path, name in ((TMP, "tmp"), (VAR_TMP, "var-tmp")):
        if os.path.isdir(path):
            make_sticky_directory(f"{spec.changes}/{name}", owner)
            opened.append((open_tree(f"{spec.changes}/{name}"), path))
            restrict(opened[-1][0], NOSUID_NODEV)
    return opened


def mount_temporary_tmpfs() -> None:
    """Mount one tmpfs at both /tmp and /var/tmp. Raises: OSError."""
    mount("tmpfs", TMP, "tmpfs", NOSUID_NODEV, "mode=1777")
    if os.path.isdir(VAR_TMP):
        mount(TMP, VAR_TMP, "none", MS_BIND)


def complete_image_dirs(owner: int) -> None:
    """Create the directories that the image in the current root lacks, and open them to all users.

    Minimal images omit them, and a layer without entries for its directories gives them mode 0755.
    """
    for path in (TMP, VAR_TMP, RUN_LOCK):
        with contextlib.suppress(OSError):  # The image has a file or a dangling link there.
            parent = os.path.dirname(path)
            if not os.path.lexists(parent):
                os.mkdir(parent, 0o755)
                os.chown(parent, owner, owner)
            make_sticky_directory(path, owner)
    with contextlib.suppress(OSError):  # The image has its own.
        os.symlink(RUN_LOCK, VAR_LOCK)


def make_sticky_directory(path: str, owner: int) -> None:
    """Create a directory if it is missing, and let every user write to it. Raises: OSError."""
    try:
        os.mkdir(path, STICKY_MODE)
    except FileExistsError:
        if os.path.islink(path) or not os.path.isdir(path):
            return
    else:
        os.chown(path, owner, owner)
    os.chmod(path, STICKY_MODE)
