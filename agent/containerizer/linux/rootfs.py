"""The root file system of a container: what a task sees instead of the machine's files.

The machine's own, of which nothing can be changed, with a /tmp, /dev, /proc and /run of the
container and without the agent's work directory; or directories that somebody unpacked. Whatever is
opened here is opened before the machine's mounts are left, so nothing newly mounted is missed.
"""

from __future__ import annotations

import os
import stat
from typing import TYPE_CHECKING, NamedTuple

from agent.cgroups.mounts import OURS
from agent.containerizer.cgroup_setup import Places
from agent.containerizer.linux.bind_mounts import open_binds, put_up_binds
from agent.containerizer.linux.mounts import (
    MNT_DETACH,
    MS_BIND,
    MS_REMOUNT,
    NO_DEVICES,
    NO_PROGRAMS,
    NO_SETUID,
    READ_ONLY,
    mount,
    open_device,
    open_named_tree,
    open_tree,
    put_up,
    restrict,
    unmount,
)
from agent.containerizer.linux.namespaces import CLONE_NEWNS, join_namespaces, leave_namespaces
from agent.containerizer.linux.template_namespaces import NODES, Enclosure, fill_devices, make_node
from agent.containerizer.linux.userns import find_first_id
from agent.containerizer.runtime_dir import Order, StepError

if TYPE_CHECKING:
    from agent.containerizer.linux.prebuilt_rootfs import ReadyRoot

PLAIN = NO_SETUID | NO_DEVICES
INERT = PLAIN | NO_PROGRAMS
HIDDEN_FILES = ("kcore", "keys", "kpagecount", "kpageflags", "sysrq-trigger", "timer_list")  # /proc
GUARDED = ("sys", "irq", "bus", "fs")  # directories of /proc that only the machine may write
NAMING = ("/etc/resolv.conf", "/etc/hosts")  # how hosts are found, the same as on the machine
GROUPS = "/sys/fs/cgroup"
KERNEL_PLACES = ("/proc", "/sys", "/dev")
PLACES = (*KERNEL_PLACES, "/tmp", "/run", "/etc")  # noqa: S108
TERMINALS_MAX = 64  # of the 3,072 that all containers of a machine have, unless told otherwise
TERMINALS = f"newinstance,ptmxmode=0666,max={TERMINALS_MAX}"


class Parts(NamedTuple):
    """Trees of the machine on their way into the container; `files` with their paths there."""

    users: int  # a namespace whose owners the disk has, or -1
    tops: list[int]  # one, or the layers of a root of its own
    changes: int
    sandbox: int
    binds: list[tuple[int, str]]
    files: list[tuple[int, str]]
    devices: dict[str, os.stat_result]


def enter_root(
    order: Order,
    parts: Parts,
    groups: list[tuple[int, str]],
    enclosure: Enclosure,
    work_dir: str,
    ready: ReadyRoot | None,
) -> None:
    """Go from the machine's files to the container's, with the sandbox where it was.

    `ready`: a root that fits; then `parts` have no top. Raises: StepError, OSError.
    """
    owner = find_first_id(parts.users)
    has_run = bool(order.layers and order.changes)  # programs of an image have made places there
    if ready is not None:
        ready.enter()
    else:
        leave_machine(enclosure)
        devices = open_devices(parts.devices)
        top = join_layers(parts, owner) if order.layers else parts.tops[0]
        has_system = bool(order.layers) or order.has_network
        make_root(top, devices, has_system=has_system, has_run=has_run)
    for path in ("/run", "/etc") if order.layers else ("/run",):
        if os.path.isdir(path) and os.stat(path).st_uid == 0:  # we made it, not the image
            os.chown(path, owner, owner)
    if groups and not os.path.isdir(groups[0][1]):  # of version 1, in a new /sys
        mount("tmpfs", GROUPS, "tmpfs", INERT, "mode=755,size=1m")
    for tree, path in (*groups, *parts.files):
        _put_up_file(tree, path, owner)
    if not order.layers and os.path.isdir(work_dir):
        mount("tmpfs", work_dir, "tmpfs", PLAIN, "mode=755,size=1m")
    make_directories(order.sandbox, owner)
    put_up(parts.sandbox, order.sandbox)
    if order.working_directory:
        make_directories(order.working_directory, owner)
    put_up_binds(order.sandbox, parts.binds)
    for path in find_hidden(order):
        if os.path.isdir(path):
            mount("tmpfs", path, "tmpfs", INERT | READ_ONLY, "mode=755,size=1m")
        elif os.path.exists(path):
            mount(os.devnull, path, "none", MS_BIND)
    if order.layers and not order.changes:
        mount("none", "/", "none", MS_BIND | MS_REMOUNT | READ_ONLY | NO_SETUID)


def find_hidden(order: Order) -> list[str]:
    """Return where a container would see what is hidden from it; it need not be there.

    What its sandbox is in cannot be hidden.
    """
    shown = [(os.path.realpath(layer), "/") for layer in order.layers or ("/",)]
    shown += [(source, path) for source, path, _ in order.paths]
    found = []
    for hidden in order.hidden:
        for source, path in shown:
            common = os.path.commonpath((hidden, source))
            if common == source:  # it is in there
                found.append(os.path.normpath(f"{path}/{os.path.relpath(hidden, source)}"))
            elif common == hidden:
                found.append(path)
    return [path for path in found if os.path.commonpath((path, order.sandbox)) != path]


def leave_machine(enclosure: Enclosure) -> None:
    """Have mounts of our own, that hold nothing yet of the machine's."""
    join_namespaces(enclosure.mounts, CLONE_NEWNS)
    leave_namespaces(CLONE_NEWNS)


def make_root(top: int, devices: int, *, has_system: bool = False, has_run: bool = False) -> None:
    """Put up a tree as our root, with what each container has of its own in it.

    `has_system`: also a /sys, for a root that has none, or a network, whose devices are there.
    `has_run`: its /run is the container's already.
    """
    nothing = open_tree("/empty")
    put_up(top, "/")
    os.fchdir(top)
    os.chroot(".")
    if has_system:
        _make_places()
        mount("sysfs", "/sys", "sysfs", READ_ONLY | INERT)
    _furnish(devices)
    if not has_run and os.path.isdir("/run"):
        mount("tmpfs", "/run", "tmpfs", PLAIN, "mode=755")
    if os.path.isdir("/sys/firmware"):
        put_up(nothing, "/sys/firmware")


def _make_places() -> None:
    """See that there are directories to mount on, whatever an image has there.

    Links are followed, as programs do, but not where the kernel's own files belong.
    """
    for path in PLACES:
        if os.path.isdir(path) and not (path in KERNEL_PLACES and os.path.islink(path)):
            continue
        if os.path.lexists(path):
            os.unlink(path)
        os.mkdir(path, 0o755)


def open_machine(*, is_writable: bool = False) -> int:
    """Return all that the machine has mounted."""
    top = open_tree("/", is_recursive=True)
    restrict(top, NO_SETUID if is_writable else NO_SETUID | READ_ONLY, is_recursive=True)
    return top


def open_parts(order: Order, users: int, *, has_top: bool = True) -> Parts:
    """Return what an order asks for; `has_top`: and the machine's files, where it has no layers.

    `users`: a user namespace whose owners the disk shall have, or -1. Raises: StepError, OSError.
    """
    try:
        sandbox = open_tree(order.sandbox)
        restrict(sandbox, PLAIN, users)
    except OSError as error:
        raise StepError("sandbox", f"{error.strerror}") from None
    changes = -1
    if order.layers:
        tops = [open_named_tree(layer) for layer in order.layers]
        for layer in tops:
            restrict(layer, NO_SETUID | READ_ONLY, users)
        if order.changes:
            changes = open_tree(order.changes)
        files = [(open_tree(os.path.realpath(path)), path) for path in NAMING]
    else:
        tops = [open_machine(is_writable=order.is_root_writable)] if has_top else []
        paths = [os.path.realpath(path) for path in NAMING]  # /run is hidden
        files = [(open_tree(path), path) for path in paths if path.startswith("/run/")]
    for tree, _ in files:
        restrict(tree, PLAIN | READ_ONLY)
    for source, path in order.files:
        files.append((open_tree(source), path))
        restrict(files[-1][0], PLAIN | READ_ONLY)
    for source, path, is_read_only in order.paths:
        files.append((open_named_tree(source), path))
        restrict(files[-1][0], PLAIN | (READ_ONLY if is_read_only else 0), users)
    devices = {path.removeprefix("/dev/"): os.stat(path) for path in order.devices}
    binds = open_binds(order.binds, users)
    return Parts(users, tops, changes, sandbox, binds, files, devices)


def show_groups(places: Places) -> list[tuple[int, str]]:
    """Return the container's control groups, which it sees as those of the whole machine.

    Programs that ask there how much memory and cpu they have find their own limits.
    """
    found = [os.path.dirname(path) for path in places.entrances]
    found += filter(None, [places.birthplace])
    groups = [(open_tree(place), place.partition(f"/{OURS}/")[0]) for place in found]
    for tree, _ in groups:
        restrict(tree, INERT | READ_ONLY)
    return groups


def open_devices(promised: dict[str, os.stat_result]) -> int:
    """Return the /dev that all share, or one with what a container was promised."""
    if not promised:
        return open_tree("/dev", is_recursive=True)
    usual = {name: open_device(f"/dev/{name}") for name in NODES}
    mount("tmpfs", "/changes", "tmpfs", NO_SETUID | NO_PROGRAMS, "mode=755,size=1m")
    fill_devices("/changes", usual)
    for name, device in promised.items():
        if name not in usual:
            make_node(f"/changes/{name}", device)
    devices = open_tree("/changes", is_recursive=True)
    unmount("/changes", MNT_DETACH)
    return devices


def join_layers(parts: Parts, owner: int) -> int:
    """Return the layers as one tree; what is changed goes to a directory that root inside owns."""
    for number, layer in enumerate(parts.tops):
        put_up(layer, f"/layers/{number}")
    if parts.changes >= 0:
        put_up(parts.changes, "/changes")
    else:  # in memory: places for what is mounted
        mount("tmpfs", "/changes", "tmpfs", PLAIN, "mode=755,size=1m")
    for name in ("upper", "work"):
        os.makedirs(f"/changes/{name}", 0o755, exist_ok=True)
    os.chown("/changes/upper", owner, owner)
    lower = ":".join(f"/layers/{number}" for number in range(len(parts.tops)))
    options = f"lowerdir={lower},upperdir=/changes/upper,workdir=/changes/work"
    mount("overlay", "/root", "overlay", NO_SETUID, options)
    return open_tree("/root")


def _furnish(devices: int) -> None:
    """Put up what each container has of its own."""
    put_up(devices, "/dev")
    mount("proc", "/proc", "proc", INERT)
    for name in HIDDEN_FILES:
        if os.path.exists(f"/proc/{name}"):
            mount("/dev/null", f"/proc/{name}", "none", MS_BIND)
    for name in GUARDED:
        path = f"/proc/{name}"
        if os.path.exists(path):
            mount(path, path, "none", MS_BIND)
            mount("none", path, "none", MS_BIND | MS_REMOUNT | READ_ONLY | INERT)
    mount("tmpfs", "/dev/shm", "tmpfs", INERT, "mode=1777")  # noqa: S108
    mount("devpts", "/dev/pts", "devpts", NO_SETUID | NO_PROGRAMS, TERMINALS)
    mount("tmpfs", "/tmp", "tmpfs", PLAIN, "mode=1777")  # noqa: S108
    if os.path.isdir("/var/tmp"):  # noqa: S108
        mount("/tmp", "/var/tmp", "none", MS_BIND)  # noqa: S108


def make_directories(path: str, owner: int) -> None:
    """Make what is missing of a path; it belongs to root inside, as what an image has."""
    try:
        try:
            os.mkdir(path, 0o755)
        except FileNotFoundError:
            make_directories(os.path.dirname(path), owner)
            os.mkdir(path, 0o755)
    except FileExistsError:  # also of what ends in a slash, once that above it is made
        return
    os.chown(path, owner, owner)


def _put_up_file(tree: int, path: str, owner: int) -> None:
    """Mount a file or directory at a path, made if it is missing."""
    try:
        put_up(tree, path)
    except OSError:
        if os.path.exists(path):
            raise
    else:
        return
    try:
        if os.path.islink(path):  # an image's, to where there is nothing here
            os.unlink(path)
        make_directories(os.path.dirname(path), owner)
        if stat.S_ISDIR(os.fstat(tree).st_mode):
            os.mkdir(path, 0o755)
        else:
            os.close(os.open(path, os.O_CREAT | os.O_WRONLY | os.O_CLOEXEC, 0o644))
    except OSError as error:
        text = f"nothing can be shown at {path}, which is not there: {error.strerror}"
        raise StepError("root", text) from None
    put_up(tree, path)
