"""The stage: the files of a container, mounted where its runtime finds them and nobody else.

Runtimes cannot everywhere show a disk under other owners, nor join directories into a root, nor let
a container with users of its own see its processes and network. So this is done before they start.
"""

import os
import stat

from agent.containerizer.cgroup_setup import find_places
from agent.containerizer.linux.bind_mounts import make_places
from agent.containerizer.linux.mounts import (
    NO_SETUID,
    READ_ONLY,
    mount,
    open_device,
    open_tree,
    put_up,
)
from agent.containerizer.linux.namespaces import CLONE_NEWNS, join_namespaces, leave_namespaces
from agent.containerizer.linux.passwd import ROOT, Account, find_account, find_inside
from agent.containerizer.linux.privileges import needs_root
from agent.containerizer.linux.rootfs import (
    GROUPS,
    INERT,
    PLAIN,
    Parts,
    join_layers,
    make_directories,
    open_parts,
    show_groups,
)
from agent.containerizer.linux.template_namespaces import Enclosure, make_node
from agent.containerizer.linux.userns import find_first_id
from agent.containerizer.oci.spec import Room, Shown
from agent.containerizer.runtime_dir import Order, StepError

# Everybody may look into these, and no runtime needs them; the stage covers one.
PLACES = ("/media", "/mnt", "/srv", "/opt", "/run")
TEMPORARY, ALSO_TEMPORARY = "/tmp", "/var/tmp"  # noqa: S108 – of the container, one and the same
FORBIDDEN = {
    os.ST_RDONLY: "ro",
    os.ST_NOSUID: "nosuid",
    os.ST_NODEV: "nodev",
    os.ST_NOEXEC: "noexec",
}


def set_stage(order: Order, enclosure: Enclosure, directories: str) -> Room:
    """Mount what a container is to see; `directories`: those of all containers.

    Raises: StepError, OSError.
    """
    account = None if order.layers else find_account(order.user)
    users = enclosure.users if account is None and not needs_root(order) else -1
    make_places(order.sandbox, order.binds, account)
    parts, groups = open_parts(order, users), show_groups(find_places(order))
    top = parts.tops[0]
    if order.layers:
        top, account = _join_layers(order, parts, enclosure, find_first_id(users))
    place = _find_place((directories, os.path.realpath(order.runtime)))
    _cover(place)
    put_up(open_device(os.devnull), os.devnull)  # crun gives its input to the container's user
    for number, path in enumerate(order.devices):  # runtimes may not make some for every container
        node = f"{place}/devices/{number}"
        make_node(node, os.stat(path))
        put_up(open_tree(node), path)
    root = _put_up(top, f"{place}/root")
    system = _show_system(place, groups) if order.layers or order.has_network else []
    temporary = _show_temporary(place)
    if not order.layers:
        temporary.append(Shown(os.path.dirname(directories)))  # of the agent: not to be seen
    trees = [*groups, *parts.files, (parts.sandbox, order.sandbox)]
    trees += [(tree, f"{order.sandbox}/{path}") for tree, path in parts.binds]
    shown = [_show(_put_up(tree, f"{place}/{n}"), path) for n, (tree, path) in enumerate(trees)]
    if account is not None:
        account = account._replace(groups=(*account.groups, *order.groups))
    return Room(root, (*system, *temporary, *shown), {}, account or ROOT, users)


def restore_place(root: str) -> None:
    """Have an empty directory where the root was: runtimes go there for all that they do."""
    if not os.path.isdir(root):
        _cover(os.path.dirname(root))
        os.mkdir(root, 0o755)


def _cover(place: str) -> None:
    mount("tmpfs", place, "tmpfs", NO_SETUID, "mode=755,size=1m")


def _join_layers(
    order: Order, parts: Parts, enclosure: Enclosure, owner: int
) -> tuple[int, Account]:
    """Return the layers as one tree, and who the order's user is there."""
    home = os.open("/proc/self/ns/mnt", os.O_RDONLY | os.O_CLOEXEC)
    join_namespaces(enclosure.mounts, CLONE_NEWNS)
    leave_namespaces(CLONE_NEWNS)
    top = join_layers(parts, owner)
    os.chroot("/root")  # links in there lead nowhere else
    os.chdir("/")
    account = find_inside(order.user)
    if order.working_directory:
        make_directories(order.working_directory, owner)
    join_namespaces(home, CLONE_NEWNS)  # which ends the other root, too
    os.close(home)
    return top, account


def _find_place(needed: tuple[str, ...]) -> str:
    """Return a directory below which there is nothing that the runtime needs."""
    for place in PLACES:
        if os.path.isdir(place) and not any(f"{path}/".startswith(f"{place}/") for path in needed):
            return place
    raise StepError("root", f"none of {', '.join(PLACES)} is there to be covered")


def _put_up(tree: int, path: str) -> str:
    """Mount a tree on a new file or directory; return its path."""
    if stat.S_ISDIR(os.fstat(tree).st_mode):
        os.mkdir(path, 0o755)
    else:
        os.close(os.open(path, os.O_CREAT | os.O_WRONLY | os.O_CLOEXEC, 0o644))
    put_up(tree, path)
    return path


def _show(source: str, path: str) -> Shown:
    """Say what is forbidden in a mount: crun allows whatever it is not told."""
    flags = os.statvfs(source).f_flag
    return Shown(path, source, tuple(name for flag, name in FORBIDDEN.items() if flags & flag))


def _show_system(place: str, shown_groups: list[tuple[int, str]]) -> list[Shown]:
    """Return a /sys of the container's own, where its network's devices are."""
    system, groups = f"{place}/system", f"{place}/groups"
    os.mkdir(system, 0o755)
    mount("sysfs", system, "sysfs", READ_ONLY | INERT)
    shown = [_show(system, "/sys")]
    names = [os.path.relpath(path, GROUPS) for _, path in shown_groups]
    if names and names != ["."]:  # of version 1
        os.mkdir(groups)
        mount("tmpfs", groups, "tmpfs", INERT, "mode=755,size=1m")
        for name in names:
            os.mkdir(f"{groups}/{name}", 0o755)
        shown.append(_show(groups, GROUPS))
    return shown


def _show_temporary(place: str) -> list[Shown]:
    """Return the places of the container that are gone with it."""
    source = f"{place}/temporary"
    os.mkdir(source)
    mount("tmpfs", source, "tmpfs", PLAIN, "mode=1777")
    shown = [_show(source, TEMPORARY), Shown("/run")]
    if os.path.isdir(f"{place}/root{ALSO_TEMPORARY}"):
        shown.append(_show(source, ALSO_TEMPORARY))
    return shown
