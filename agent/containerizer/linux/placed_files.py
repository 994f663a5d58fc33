"""Mount a task's files at absolute paths, and create their mount points.

An image's overlay and the container's own /run and /tmp simply get a new mount point. The view of
the host is read-only, so the nearest existing directory is covered with a tmpfs that has a bind
mount of each of its entries and room for the new one.

The image and the host's users control the symbolic links on the way. A path is therefore resolved
as text inside the container's root, and then opened without following any link.
"""

import os
import stat
from collections.abc import Iterable, Sequence

from agent.containerizer.linux.bind_mounts import DIRECTORY_FLAGS
from agent.containerizer.linux.mounts import (
    NOSUID_NODEV,
    READ_ONLY,
    move_mount_to_fd,
    open_entry,
    open_tmpfs,
    open_tree,
    restrict,
)
from agent.containerizer.runtime_dir import LaunchSpec, StepError
from agent.containerizer.secret_storage import choose_userns

STEP = "files"
OWN_DIRECTORIES = ("/run", "/tmp", "/var/tmp")  # noqa: S108 - each container has its own
ENTRIES_MAX = 4096  # Of a covered directory. Each entry becomes a mount.

Placed = tuple[int, str]  # A detached mount and its path in the container.


def open_placed(spec: LaunchSpec, users: int) -> list[Placed]:
    """Return a read-only mount and the path for each of the task's files. Raises: OSError."""
    opened = []
    for source, path in spec.placed:
        opened.append((open_tree(source), path))
        mapping = choose_userns(source, users, spec.high_ids)
        restrict(opened[-1][0], NOSUID_NODEV | READ_ONLY, mapping)
    return opened


def resolve_targets(
    spec: LaunchSpec, placed: Sequence[Placed], taken: Iterable[str]
) -> list[Placed]:
    """Return the files with their real paths in the root that the caller has entered.

    `taken` has further paths at which the container gets a mount.

    Raises: StepError if another mount would hide a file, or the file another mount.
    """
    mounted = [path for _, path, _ in (*spec.paths, *spec.binds) if path.startswith("/")]
    others = [os.path.realpath(path) for path in (*taken, *mounted, spec.sandbox)]
    resolved = []
    for tree, path in placed:
        real = os.path.realpath(path)
        for other in others:
            if os.path.commonpath((real, other)) in (real, other):
                raise StepError(STEP, f"{path} overlaps the mount {other}; choose another path")
        others.append(real)
        resolved.append((tree, real))
    return resolved


def is_own(spec: LaunchSpec, path: str) -> bool:
    """Return whether a real path is in a writable file system of the container alone."""
    return bool(spec.layers) or path.startswith(tuple(f"{each}/" for each in OWN_DIRECTORIES))


def make_targets(spec: LaunchSpec, placed: Sequence[Placed], owner: int) -> None:
    """Create the missing mount points at real paths. The caller's root may change.

    `owner` is the host uid of the container's root user.

    Raises: StepError.
    """
    missing: dict[str, list[Placed]] = {}  # By the nearest existing directory.
    for tree, path in placed:
        if not os.path.lexists(path):
            parent = os.path.dirname(path)
            while not os.path.lexists(parent):
                parent = os.path.dirname(parent)
            missing.setdefault(parent, []).append((tree, path))
        elif os.path.isdir(path) != _is_directory(tree):
            kind = "a directory" if os.path.isdir(path) else "a file"
            raise StepError(STEP, f"{path} exists and is {kind}; choose another path")
    for parent, targets in sorted(missing.items()):
        try:
            directory = _open_real(parent, DIRECTORY_FLAGS)
            is_covered = not all(is_own(spec, path) for _, path in targets)
            directory = _cover(directory, parent) if is_covered else directory
            for tree, path in targets:
                _make_target(directory, os.path.relpath(path, parent).split("/"), tree, owner)
            if is_covered:
                restrict(directory, NOSUID_NODEV | READ_ONLY)
            os.close(directory)
        except OSError as error:
            text = f"cannot create {targets[0][1]} in {parent}: {error.strerror}"
            raise StepError(STEP, text) from None


def mount_placed(placed: Sequence[Placed]) -> None:
    """Attach the files at their mount points. Raises: OSError."""
    for tree, path in placed:
        target = _open_real(path, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC)
        move_mount_to_fd(tree, target)
        os.close(target)


def _is_directory(descriptor: int) -> bool:
    return stat.S_ISDIR(os.fstat(descriptor).st_mode)


def _open_real(path: str, flags: int) -> int:
    """Open a path without following a link. `flags` apply to its last component."""
    inside, names = os.open("/", DIRECTORY_FLAGS), list(filter(None, path.split("/")))
    for left, name in zip(range(len(names), 0, -1), names, strict=True):
        found = os.open(name, DIRECTORY_FLAGS if left > 1 else flags, dir_fd=inside)
        os.close(inside)
        inside = found
    return inside


def _make_target(directory: int, names: Sequence[str], tree: int, owner: int) -> None:
    """Create the path `names` below a directory, as a mount point that suits the tree."""
    name, *rest = names
    try:
        _make_entry(directory, name, is_directory=bool(rest) or _is_directory(tree))
        os.chown(name, owner, owner, dir_fd=directory, follow_symlinks=False)
    except FileExistsError:  # Another file of the task has the same new directory.
        if not rest:
            raise
    if rest:
        inside = os.open(name, DIRECTORY_FLAGS, dir_fd=directory)
        _make_target(inside, rest, tree, owner)
        os.close(inside)


def _make_entry(directory: int, name: str, *, is_directory: bool) -> None:
    if is_directory:
        os.mkdir(name, 0o755, dir_fd=directory)
    else:
        os.mknod(name, stat.S_IFREG | 0o644, dir_fd=directory)


def _cover(directory: int, path: str) -> int:
    """Cover a directory with a tmpfs of the same content. Close it, and return the tmpfs."""
    listing = os.open(".", os.O_RDONLY | os.O_CLOEXEC, dir_fd=directory)
    names, found = os.listdir(listing), os.fstat(listing)
    os.close(listing)
    if len(names) > ENTRIES_MAX:
        text = f"{path} has more than {ENTRIES_MAX} entries, so no file can be added to it"
        raise StepError(STEP, f"{text}; choose another directory")
    cover = open_tmpfs()
    move_mount_to_fd(cover, directory)
    for name in names:
        try:
            _repeat_entry(directory, name, cover)
        except FileNotFoundError:  # The host has just removed it.
            continue
    os.chown(".", found.st_uid, found.st_gid, dir_fd=cover)
    os.chmod(".", stat.S_IMODE(found.st_mode), dir_fd=cover)
    os.close(directory)
    if path == "/":  # A mount on the root takes effect only for a process that enters it.
        os.fchdir(cover)
        os.chroot(".")
    return cover


def _repeat_entry(directory: int, name: str, cover: int) -> None:
    if stat.S_ISLNK(os.lstat(name, dir_fd=directory).st_mode):
        os.symlink(os.readlink(name, dir_fd=directory), name, dir_fd=cover)
        return
    tree = open_entry(directory, name)
    _make_entry(cover, name, is_directory=_is_directory(tree))
    target = os.open(name, os.O_PATH | os.O_CLOEXEC, dir_fd=cover)
    move_mount_to_fd(tree, target)
    os.close(target)
    os.close(tree)
