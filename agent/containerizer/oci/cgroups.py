"""Control groups of containers that a runtime makes: ours, and it finds no others."""

import os

from agent.cgroups.attach import join_group
from agent.cgroups.mounts import OURS, restore_hierarchy
from agent.containerizer.linux.mounts import (
    MNT_DETACH,
    MS_PRIVATE,
    MS_REC,
    mount,
    open_tree,
    put_up,
    unmount,
)
from agent.containerizer.linux.namespaces import CLONE_NEWNS, leave_namespaces
from agent.containerizer.linux.rootfs import GROUPS, INERT
from agent.containerizer.runtime_dir import Order, StepError


def name_groups(order: Order) -> str:
    """Return the path that the groups of a container have below each mount."""
    place = find_directories(order)[0].partition(f"/{OURS}/")[2]
    return f"/{OURS}/{place}/{order.container}"


def enter_port_group(order: Order) -> None:
    """Be in the group that says which ports are bound, as all that we start; a runtime knows none.

    With version 2 alone it is the one that the runtime uses. Raises: StepError.
    """
    place = restore_hierarchy(order.hierarchy).birthplace(order.container)
    if place and order.hierarchy["version"] == 1 and (fault := join_group(place)):
        raise StepError("cgroup", fault)


def hide_groups(order: Order) -> None:
    """Have mounts of our own, where a runtime finds only the trees of groups that we use.

    It would leave something behind in others, and crun refuses machines with both versions.
    """
    leave_namespaces(CLONE_NEWNS)
    mount("none", "/", "none", MS_REC | MS_PRIVATE)
    if order.hierarchy["version"] != 1:  # one tree for all
        return
    points = {directory.partition(f"/{OURS}/")[0] for directory in find_directories(order)}
    trees = {point: open_tree(point) for point in points}
    links = [entry for entry in os.scandir(GROUPS) if entry.is_symlink()]  # such as cpu
    targets = {entry.path: os.readlink(entry.path) for entry in links}
    unmount(GROUPS, MNT_DETACH)
    mount("tmpfs", GROUPS, "tmpfs", INERT, "mode=755,size=1m")
    for path, target in targets.items():
        os.symlink(target, path)
    for point, tree in trees.items():
        os.mkdir(point, 0o755)
        put_up(tree, point)
        os.close(tree)


def find_directories(order: Order) -> list[str]:
    """Return the directories of all containers, one for each tree that is used."""
    directories = order.hierarchy.get("directories", {"": order.hierarchy.get("directory")})
    assert isinstance(directories, dict)
    return list(directories.values())
