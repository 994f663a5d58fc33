"""Make an OCI runtime use the cgroups that the launcher created, and no others."""

import os

from agent.cgroups.attach import join_group
from agent.cgroups.mounts import find_base, find_mount_point, restore_hierarchy
from agent.containerizer.linux.cgroup_view import CGROUP_ROOT
from agent.containerizer.linux.mounts import (
    MNT_DETACH,
    MS_PRIVATE,
    MS_REC,
    NOSUID_NODEV_NOEXEC,
    mount,
    move_mount,
    open_tree,
    unmount,
)
from agent.containerizer.linux.namespaces import CLONE_NEWNS, unshare_namespaces
from agent.containerizer.runtime_dir import LaunchSpec, StepError


def cgroups_path(spec: LaunchSpec) -> str:
    """Return the container's cgroup path, relative to each mount that the runtime sees."""
    directory = find_directories(spec)[0]
    top = find_base(directory) if spec.hierarchy["version"] == 1 else find_mount_point(directory)
    return f"{directory.removeprefix(top)}/{spec.container}"


def enter_port_group(spec: LaunchSpec) -> None:
    """Join the v2 cgroup that restricts ports, so that the runtime and the container inherit it.

    Only cgroup v1 hosts need this. With v2 the runtime uses that cgroup anyway.

    Raises: StepError.
    """
    path = restore_hierarchy(spec.hierarchy).clone_target(spec.container)
    if path and spec.hierarchy["version"] == 1 and (problem := join_group(path)):
        raise StepError("cgroup", problem)


def hide_unused_cgroups(spec: LaunchSpec) -> None:
    """Enter a private mount namespace that has only the cgroup hierarchies in use.

    A runtime would leave cgroups behind in the others, and crun refuses hybrid v1 and v2 hosts.
    Each v1 mount starts at the agent's base cgroup, because a runtime uses one path in all of them.
    """
    unshare_namespaces(CLONE_NEWNS)
    mount("none", "/", "none", MS_REC | MS_PRIVATE)
    if spec.hierarchy["version"] != 1:  # v2 has a single hierarchy.
        return
    directories = set(find_directories(spec))
    trees = {find_mount_point(each): open_tree(find_base(each)) for each in directories}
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
    """Return the parent directory of the containers' cgroups in each hierarchy."""
    directories = spec.hierarchy.get("directories", {"": spec.hierarchy.get("directory")})
    assert isinstance(directories, dict)
    return list(directories.values())
