"""Control groups of containers that a runtime makes: ours, and it finds no others."""

import os

from agent.cgroups.attach import join_group
from agent.cgroups.mounts import OURS, restore_hierarchy
from agent.containerizer.linux.mounts import (
    MNT_DETACH,
    MS_PRIVATE,
    MS_REC,
    mount,
    move_mount,
    open_tree,
    unmount,
)
from agent.containerizer.linux.namespaces import CLONE_NEWNS, unshare_namespaces
from agent.containerizer.linux.rootfs import CGROUP_ROOT, NOSUID_NODEV_NOEXEC
from agent.containerizer.runtime_dir import LaunchSpec, StepError


def cgroups_path(spec: LaunchSpec) -> str:
    """Return the path that the groups of a container have below each mount."""
    path = find_directories(spec)[0].partition(f"/{OURS}/")[2]
    return f"/{OURS}/{path}/{spec.container}"


def enter_port_group(spec: LaunchSpec) -> None:
    """Be in the group that says which ports are bound, as all that we start; a runtime knows none.

    With version 2 alone it is the one that the runtime uses. Raises: StepError.
    """
    path = restore_hierarchy(spec.hierarchy).clone_target(spec.container)
    if path and spec.hierarchy["version"] == 1 and (problem := join_group(path)):
        raise StepError("cgroup", problem)


def hide_unused_cgroups(spec: LaunchSpec) -> None:
    """Have mounts of our own, where a runtime finds only the trees of groups that we use.

    It would leave something behind in others, and crun refuses machines with both versions.
    """
    unshare_namespaces(CLONE_NEWNS)
    mount("none", "/", "none", MS_REC | MS_PRIVATE)
    if spec.hierarchy["version"] != 1:  # one tree for all
        return
    points = {directory.partition(f"/{OURS}/")[0] for directory in find_directories(spec)}
    trees = {point: open_tree(point) for point in points}
    links = [entry for entry in os.scandir(CGROUP_ROOT) if entry.is_symlink()]  # such as cpu
    targets = {entry.path: os.readlink(entry.path) for entry in links}
    unmount(CGROUP_ROOT, MNT_DETACH)
    mount("tmpfs", CGROUP_ROOT, "tmpfs", NOSUID_NODEV_NOEXEC, "mode=755,size=1m")
    for path, target in targets.items():
        os.symlink(target, path)
    for point, tree in trees.items():
        os.mkdir(point, 0o755)
        move_mount(tree, point)
        os.close(tree)


def find_directories(spec: LaunchSpec) -> list[str]:
    """Return the directories of all containers, one for each tree that is used."""
    directories = spec.hierarchy.get("directories", {"": spec.hierarchy.get("directory")})
    assert isinstance(directories, dict)
    return list(directories.values())
