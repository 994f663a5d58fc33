"""Removes the cgroups of agents that were killed with their launcher and never restarted.

No other process would remove them, and the kernel supports only some tens of thousands of cgroups.
"""

import errno
import fcntl
import os
from contextlib import ExitStack

from agent.cgroups.delegation import Delegation
from agent.cgroups.files import Files
from agent.cgroups.mounts import OURS

TREE_TRIES_MAX = 5


def lock_tree(directory: str) -> int:
    """Create an agent's cgroup and lock it against removal while the returned descriptor is open.

    Raises: OSError.
    """
    for _ in range(TREE_TRIES_MAX):
        try:
            os.makedirs(directory, 0o755, exist_ok=True)
            handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        except FileNotFoundError:
            continue  # Another agent is removing it.
        fcntl.flock(handle, fcntl.LOCK_SH)
        if os.path.exists(directory):
            return handle
        os.close(handle)
    raise OSError(errno.ENOENT, os.strerror(errno.ENOENT), directory)


def remove_leftovers() -> int:
    """Remove every agent subtree that has no lock and no process, and return their number.

    Launchers and tasks run inside their agent's subtree, so an empty, unlocked subtree is unused.
    """
    homes = [f"{base}/{OURS}" for base in Delegation().find_possible_bases()]
    trees = sorted({tree for home in homes for tree in Files().children(home)})
    return sum(_remove([f"{home}/{tree}" for home in homes]) for tree in trees)


def _remove(directories: list[str]) -> bool:
    """Remove one agent's subtree from all hierarchies if it is unused. Return whether it was."""
    files = Files()
    with ExitStack() as locks:
        for directory in directories:
            try:
                handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
            except FileNotFoundError:
                continue
            locks.callback(os.close, handle)
            try:
                fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return False
        groups = [path for top in directories for path, _, _ in os.walk(top, topdown=False)]
        if any(files.read(f"{path}/cgroup.procs") for path in groups):
            return False
        removed = [files.remove(path) for path in groups]
        return all(removed)
