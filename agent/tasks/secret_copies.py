"""Locates the tmpfs directory that holds the copies of tasks' secrets."""

import os

MEMORY = ("/run", "/dev/shm")  # noqa: S108 - used only if it is a tmpfs


def find_tmpfs() -> str:
    """Return a writable tmpfs mount point, or "" if there is none."""
    with open("/proc/self/mounts", encoding="utf-8") as file:
        mounted = {fields[1]: fields[2] for fields in map(str.split, file)}
    usable = (path for path in MEMORY if mounted.get(path) == "tmpfs" and os.access(path, os.W_OK))
    return next(usable, "")


def find_secret_copies() -> str:
    """Return the directory that all agents of this user share, or "" if there is no tmpfs."""
    tmpfs = find_tmpfs()
    return tmpfs and os.path.join(tmpfs, f"quorate-{os.geteuid()}")
