"""Build the root file system of a container.

The root is either a read-only view of the host, without the agent's work directory, or an overlay
of image layers. In both cases the container gets its own /tmp, /dev, /proc and /run. Host paths are
opened as detached mounts before the host's mount namespace is left, so they are up to date.
"""

from __future__ import annotations

import contextlib
import os
import stat
from typing import NamedTuple

from agent.containerizer.linux.bind_mounts import mount_binds, open_binds
from agent.containerizer.linux.cgroup_view import CgroupMount, detach_host_cgroups, mount_cgroups
from agent.containerizer.linux.image_volumes import open_image_mount_point
from agent.containerizer.linux.mounts import (
    MNT_DETACH,
    MS_BIND,
    MS_REMOUNT,
    NO_EXEC,
    NO_SETUID,
    NOSUID_NODEV,
    NOSUID_NODEV_NOEXEC,
    READ_ONLY,
    mount,
    move_mount,
    move_mount_to_fd,
    open_device,
    open_named_tree,
    open_tree,
    restrict,
    restrict_host_path,
    unmount,
)
from agent.containerizer.linux.namespaces import CLONE_NEWNS, join_namespaces, unshare_namespaces
from agent.containerizer.linux.placed_files import (
    make_targets,
    mount_placed,
    open_placed,
    resolve_targets,
)
from agent.containerizer.linux.template_namespaces import (
    NODES,
    TemplateNamespaces,
    fill_devices,
    make_node,
)
from agent.containerizer.linux.temporary_dirs import (
    RUN_LOCK,
    complete_image_dirs,
    make_sticky_directory,
    mount_temporary_tmpfs,
    open_temporary_dirs,
)
from agent.containerizer.linux.userns import find_first_id
from agent.containerizer.runtime_dir import LaunchSpec, StepError

MASKED_PROC_FILES = ("kcore", "keys", "kpagecount", "kpageflags", "sysrq-trigger", "timer_list")
READ_ONLY_PROC_DIRS = ("sys", "irq", "bus", "fs")
KERNEL_MOUNT_POINTS = ("/proc", "/sys", "/dev")
MOUNT_POINTS = (*KERNEL_MOUNT_POINTS, "/tmp", "/run", "/etc")  # noqa: S108
SANDBOX_PATH = "/run/sandbox"  # As in protocol.model.sandbox, which the launcher cannot import.
TERMINALS_MAX = 64  # By default, the kernel allows 3,072 ptys for all containers together.
TERMINALS = f"newinstance,ptmxmode=0666,max={TERMINALS_MAX}"


class RootMounts(NamedTuple):
    """Detached mounts for a container. The lists of pairs have each with its target path."""

    users: int  # The user namespace for idmapped mounts, or -1.
    tops: list[int]  # The host's root, or the image's layers.
    changes: int
    sandbox: int
    binds: list[tuple[int, str]]
    temporary: list[tuple[int, str]]
    files: list[tuple[int, str]]  # /etc/hosts and /etc/resolv.conf
    paths: list[tuple[int, str]]
    devices: dict[str, os.stat_result]
    placed: list[tuple[int, str]]  # The task's own files.


def enter_new_root(spec: LaunchSpec, mounts: RootMounts, template: TemplateNamespaces) -> None:
    """Build the container's root in a new mount namespace and enter it. Raises: OSError."""
    enter_template(template)
    devices = open_devices(mounts.devices)
    top = mount_overlay(mounts, find_first_id(mounts.users)) if spec.layers else mounts.tops[0]
    has_system = bool(spec.layers) or spec.has_network
    has_run = bool(spec.layers and spec.changes)  # Images rely on their own directories in /run.
    hides_cgroups = bool(spec.hierarchy) and not spec.layers
    make_root(top, devices, has_system=has_system, has_run=has_run, hides_cgroups=hides_cgroups)


def populate_root(
    spec: LaunchSpec, mounts: RootMounts, groups: list[CgroupMount], work_dir: str
) -> None:
    """Mount the cgroups, /tmp, files, sandbox and volumes in the root that the caller has entered.

    The sandbox has the same path as on the host, and is also mounted at `SANDBOX_PATH`.

    Raises: StepError, OSError.
    """
    owner = find_first_id(mounts.users)
    for path in ("/run", "/etc", "/tmp") if spec.layers else ("/run",):  # noqa: S108
        if os.path.isdir(path) and os.stat(path).st_uid == 0:  # Created here, not by the image.
            os.chown(path, owner, owner)
    if spec.layers:
        complete_image_dirs(owner)
    if not spec.changes:
        mount_temporary_tmpfs()
    for tree, path in mounts.temporary:
        move_mount(tree, path)
    mount_cgroups(groups)
    for tree, path in mounts.files:
        with contextlib.suppress(StepError):  # The host has just removed the file.
            _mount_creating_target(tree, path, owner)
    if mounts.placed:
        placed = resolve_placed(spec, mounts, work_dir)
        make_targets(spec, placed, owner)
        mount_placed(placed)
    for tree, path in mounts.paths:
        _mount_creating_target(tree, path, owner)
    if not spec.layers and os.path.isdir(work_dir):
        mount("tmpfs", work_dir, "tmpfs", NOSUID_NODEV, "mode=755,size=1m")
    make_directories(spec.sandbox, owner)
    move_mount(mounts.sandbox, spec.sandbox)
    if spec.working_directory:
        make_directories(spec.working_directory, owner)
    mount_binds(spec.sandbox, [each for each in mounts.binds if not os.path.isabs(each[1])])
    _mount_creating_target(open_tree(spec.sandbox, is_recursive=True), SANDBOX_PATH, owner)
    for path in find_hidden(spec):
        if os.path.isdir(path):
            mount("tmpfs", path, "tmpfs", NOSUID_NODEV_NOEXEC | READ_ONLY, "mode=755,size=1m")
        elif os.path.exists(path):
            mount(os.devnull, path, "none", MS_BIND)
    for tree, path in mounts.binds:
        if os.path.isabs(path):
            target = open_image_mount_point(spec, path, owner)
            move_mount_to_fd(tree, target)
            os.close(target)
    if spec.layers and not spec.changes:
        mount("none", "/", "none", MS_BIND | MS_REMOUNT | READ_ONLY | NO_SETUID)


def resolve_placed(spec: LaunchSpec, mounts: RootMounts, work_dir: str) -> list[tuple[int, str]]:
    """Return the task's files with their real paths in the current root. Raises: StepError."""
    taken = (*KERNEL_MOUNT_POINTS, SANDBOX_PATH, work_dir, *find_hidden(spec))
    return resolve_targets(spec, mounts.placed, taken)


def find_hidden(spec: LaunchSpec) -> list[str]:
    """Return the container paths at which the hidden host paths would be visible, if they exist.

    Ancestors of the sandbox cannot be hidden.
    """
    visible = [(os.path.realpath(layer), "/") for layer in spec.layers or ("/",)]
    visible += [(source, path) for source, path, _ in spec.paths]
    found = []
    for hidden in spec.hidden:
        for source, path in visible:
            common = os.path.commonpath((hidden, source))
            if common == source:  # The hidden path is below this mount.
                found.append(os.path.normpath(f"{path}/{os.path.relpath(hidden, source)}"))
            elif common == hidden:
                found.append(path)
    return [path for path in found if os.path.commonpath((path, spec.sandbox)) != path]


def enter_template(template: TemplateNamespaces) -> None:
    """Enter a private copy of the template mount namespace, which has no host mounts."""
    join_namespaces(template.mounts, CLONE_NEWNS)
    unshare_namespaces(CLONE_NEWNS)


def make_root(
    top: int,
    devices: int,
    *,
    has_system: bool = False,
    has_run: bool = False,
    hides_cgroups: bool = True,
) -> None:
    """Make the tree `top` the root, and mount the container's private file systems in it.

    `has_system` mounts a new sysfs, which images and network namespaces need. `has_run` keeps the
    root's own /run in place of a tmpfs. `hides_cgroups` detaches the host's cgroup mounts.
    """
    nothing = open_tree("/empty")
    move_mount(top, "/")
    os.fchdir(top)
    os.chroot(".")
    if hides_cgroups:
        detach_host_cgroups()
    if has_system:
        _make_mount_points()
        mount("sysfs", "/sys", "sysfs", READ_ONLY | NOSUID_NODEV_NOEXEC)
    _mount_private_filesystems(devices)
    if not has_run and os.path.isdir("/run"):
        mount("tmpfs", "/run", "tmpfs", NOSUID_NODEV, "mode=755")
        make_sticky_directory(RUN_LOCK, 0)
    if os.path.isdir("/sys/firmware"):
        move_mount(nothing, "/sys/firmware")


def _make_mount_points() -> None:
    """Make sure that the standard mount points are directories, whatever the image has there.

    A symbolic link to a directory is accepted, except at /proc, /sys and /dev.
    """
    for path in MOUNT_POINTS:
        if os.path.isdir(path) and not (path in KERNEL_MOUNT_POINTS and os.path.islink(path)):
            continue
        if os.path.lexists(path):
            os.unlink(path)
        os.mkdir(path, 0o755)


def open_host_root(*, is_writable: bool = False) -> int:
    """Return a recursive detached copy of the host's root."""
    top = open_tree("/", is_recursive=True)
    restrict(top, NO_SETUID if is_writable else NO_SETUID | READ_ONLY, is_recursive=True)
    return top


def open_root_mounts(spec: LaunchSpec, users: int, *, has_top: bool = True) -> RootMounts:
    """Open the mounts that a spec needs. Without `has_top`, the host's root is left out.

    `users` is the user namespace for idmapped mounts, or -1.

    Raises: StepError, OSError.
    """
    try:
        sandbox = open_tree(spec.sandbox)
        restrict(sandbox, NOSUID_NODEV, users)
    except OSError as error:
        raise StepError("sandbox", f"{error.strerror}") from None
    changes = -1
    if spec.layers:
        tops = [open_named_tree(layer) for layer in spec.layers]
        for layer in tops:
            restrict(layer, NO_SETUID | READ_ONLY, users)
        if spec.changes:
            changes = open_tree(spec.changes)
    elif any(os.path.isabs(path) for _, path, _ in spec.binds):
        raise StepError("volumes", "a volume with an absolute path needs an image")
    else:
        tops = [open_host_root(is_writable=spec.is_root_writable)] if has_top else []
    files, paths = [], []
    for source, path in spec.files:
        files.append((open_tree(source), path))
        restrict(files[-1][0], NOSUID_NODEV | READ_ONLY)
    for source, path, is_read_only in spec.paths:
        paths.append((open_named_tree(source), path))
        restrict_host_path(paths[-1][0], NOSUID_NODEV | (READ_ONLY if is_read_only else 0), users)
    devices = {path.removeprefix("/dev/"): os.stat(path) for path in spec.devices}
    binds = open_binds(spec.binds, users, spec.high_ids)
    temporary = open_temporary_dirs(spec, find_first_id(users))
    placed = open_placed(spec, users)
    return RootMounts(
        users, tops, changes, sandbox, binds, temporary, files, paths, devices, placed
    )


def open_devices(granted: dict[str, os.stat_result]) -> int:
    """Return a mount of the shared /dev, or of a new one that also has the granted devices."""
    if not granted:
        return open_tree("/dev", is_recursive=True)
    standard = {name: open_device(f"/dev/{name}") for name in NODES}
    mount("tmpfs", "/changes", "tmpfs", NO_SETUID | NO_EXEC, "mode=755,size=1m")
    fill_devices("/changes", standard)
    for name, device in granted.items():
        if name not in standard:
            make_node(f"/changes/{name}", device)
    devices = open_tree("/changes", is_recursive=True)
    unmount("/changes", MNT_DETACH)
    return devices


def mount_overlay(mounts: RootMounts, owner: int) -> int:
    """Return an overlay mount of the layers. The uid `owner` owns the upper directory."""
    for number, layer in enumerate(mounts.tops):
        move_mount(layer, f"/layers/{number}")
    if mounts.changes >= 0:
        move_mount(mounts.changes, "/changes")
    else:  # A read-only image still needs an upper directory for its mount points.
        mount("tmpfs", "/changes", "tmpfs", NOSUID_NODEV, "mode=755,size=1m")
    for name in ("upper", "work"):
        os.makedirs(f"/changes/{name}", 0o755, exist_ok=True)
    os.chown("/changes/upper", owner, owner)
    lower = ":".join(f"/layers/{number}" for number in range(len(mounts.tops)))
    options = f"lowerdir={lower},upperdir=/changes/upper,workdir=/changes/work"
    mount("overlay", "/root", "overlay", NO_SETUID, options)
    return open_tree("/root")


def _mount_private_filesystems(devices: int) -> None:
    """Mount /dev, /proc, /dev/shm and /dev/pts, and mask the sensitive parts of /proc."""
    move_mount(devices, "/dev")
    mount("proc", "/proc", "proc", NOSUID_NODEV_NOEXEC)
    for name in MASKED_PROC_FILES:
        if os.path.exists(f"/proc/{name}"):
            mount("/dev/null", f"/proc/{name}", "none", MS_BIND)
    for name in READ_ONLY_PROC_DIRS:
        path = f"/proc/{name}"
        if os.path.exists(path):
            mount(path, path, "none", MS_BIND)
            mount("none", path, "none", MS_BIND | MS_REMOUNT | READ_ONLY | NOSUID_NODEV_NOEXEC)
    mount("tmpfs", "/dev/shm", "tmpfs", NOSUID_NODEV_NOEXEC, "mode=1777")  # noqa: S108
    mount("devpts", "/dev/pts", "devpts", NO_SETUID | NO_EXEC, TERMINALS)


def make_directories(path: str, owner: int) -> None:
    """Create the missing directories of a path, owned by `owner`, the container's root user."""
    try:
        try:
            os.mkdir(path, 0o755)
        except FileNotFoundError:
            make_directories(os.path.dirname(path), owner)
            os.mkdir(path, 0o755)
    except FileExistsError:  # Also for a path with a trailing slash, once its parent exists.
        return
    os.chown(path, owner, owner)


def _mount_creating_target(tree: int, path: str, owner: int) -> None:
    """Attach a tree at a path, and create the mount point if it is missing."""
    try:
        move_mount(tree, path)
    except OSError:
        if os.path.exists(path):
            raise
    else:
        return
    try:
        if os.path.islink(path):  # A dangling link of the image.
            os.unlink(path)
        make_directories(os.path.dirname(path), owner)
        if stat.S_ISDIR(os.fstat(tree).st_mode):
            os.mkdir(path, 0o755)
        else:
            os.close(os.open(path, os.O_CREAT | os.O_WRONLY | os.O_CLOEXEC, 0o644))
    except OSError as error:
        text = f"cannot create the mount point {path}: {error.strerror}"
        raise StepError("root", text) from None
    move_mount(tree, path)
