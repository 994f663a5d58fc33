"""Stage a container's mounts for an OCI runtime, in a mount namespace that only the runtime sees.

Not every runtime can create idmapped mounts or overlays, or mount sysfs for a container with a user
namespace. These mounts are therefore prepared here, and config.json only binds them.
"""

import os
import stat

from agent.containerizer.linux.bind_mounts import make_mount_points
from agent.containerizer.linux.cgroup_view import (
    CGROUP_ROOT,
    CgroupMount,
    detach_host_cgroups,
    mount_v1_layout,
)
from agent.containerizer.linux.image_volumes import open_image_mount_point
from agent.containerizer.linux.mounts import (
    NO_SETUID,
    NOSUID_NODEV,
    NOSUID_NODEV_NOEXEC,
    READ_ONLY,
    mount,
    move_mount,
    open_device,
    open_tree,
)
from agent.containerizer.linux.namespaces import CLONE_NEWNS, join_namespaces, unshare_namespaces
from agent.containerizer.linux.passwd import ROOT, Account, find_account, find_image_account
from agent.containerizer.linux.placed_files import is_own, make_targets
from agent.containerizer.linux.privileges import needs_root
from agent.containerizer.linux.rootfs import (
    SANDBOX_PATH,
    RootMounts,
    make_directories,
    mount_overlay,
    open_root_mounts,
    resolve_placed,
)
from agent.containerizer.linux.template_namespaces import TemplateNamespaces, make_node
from agent.containerizer.linux.temporary_dirs import (
    TMP,
    VAR_TMP,
    complete_image_dirs,
    make_sticky_directory,
)
from agent.containerizer.linux.userns import find_first_id
from agent.containerizer.oci.spec import StagedContainer, StagedMount
from agent.containerizer.runtime_dir import LaunchSpec, StepError

# World-readable directories that runtimes do not need. The staging tmpfs covers one of them.
STAGING_CANDIDATES = ("/media", "/mnt", "/srv", "/opt", "/run")
MOUNT_OPTIONS = {
    os.ST_RDONLY: "ro",
    os.ST_NOSUID: "nosuid",
    os.ST_NODEV: "nodev",
    os.ST_NOEXEC: "noexec",
}


def stage_container(
    spec: LaunchSpec, template: TemplateNamespaces, directories: str, groups: list[CgroupMount]
) -> StagedContainer:
    """Prepare the container's mounts. `directories` is the parent of the runtime directories.

    Raises: StepError, OSError.
    """
    account = None if spec.layers else find_account(spec.user)
    users = template.users if account is None and not needs_root(spec) else -1
    make_mount_points(spec.sandbox, spec.binds, account)
    mounts = open_root_mounts(spec, users)
    top = mounts.tops[0]
    if spec.layers:
        top, account = _mount_image(spec, mounts, template, find_first_id(users))
    staging = _find_staging_dir((directories, spec.private, os.path.realpath(spec.runtime)))
    _mount_staging_tmpfs(staging)
    move_mount(open_device(os.devnull), os.devnull)  # crun chowns stdin to the container's user.
    for number, path in enumerate(spec.devices):  # A runtime cannot always create device nodes.
        node = f"{staging}/devices/{number}"
        make_node(node, os.stat(path))
        move_mount(open_tree(node), path)
    root = _mount_on_new_path(top, f"{staging}/root")
    system = _stage_system(spec, staging, groups)
    temporary = _stage_tmpfs_mounts(spec, staging, find_first_id(users))
    # The mounts of /tmp come first, because the work directory can be below it.
    temporary += [
        _describe_mount(_mount_on_new_path(tree, f"{staging}/temporary-{n}"), path)
        for n, (tree, path) in enumerate(mounts.temporary)
    ]
    if not spec.layers:
        temporary.append(StagedMount(os.path.dirname(directories)))  # Hide the work directory.
    trees = [(each.tree, each.path) for each in groups]
    placed = _prepare_placed(spec, mounts, root, os.path.dirname(directories))
    trees += [*mounts.files, *placed, *mounts.paths, (mounts.sandbox, spec.sandbox)]
    trees += [(tree, os.path.join(spec.sandbox, path)) for tree, path in mounts.binds]
    staged_mounts = [
        _describe_mount(_mount_on_new_path(tree, f"{staging}/{n}"), path)
        for n, (tree, path) in enumerate(trees)
    ]
    staged_mounts += _repeat_sandbox(spec, staged_mounts[-1 - len(mounts.binds) :])
    if account is not None:
        account = account._replace(groups=(*account.groups, *spec.groups))
    return StagedContainer(root, (*system, *temporary, *staged_mounts), {}, account or ROOT, users)


def _prepare_placed(
    spec: LaunchSpec, mounts: RootMounts, root: str, work_dir: str
) -> list[tuple[int, str]]:
    """Return the task's files with their real paths, and add mount points to the host's view.

    The runtime creates the mount points that are in the container's own file systems.
    """
    if not mounts.placed:
        return []
    home = os.open("/", os.O_PATH | os.O_CLOEXEC)
    os.chroot(root)
    try:
        placed = resolve_placed(spec, mounts, work_dir)
        in_view = [each for each in placed if not is_own(spec, each[1])]
        make_targets(spec, in_view, find_first_id(mounts.users))
    finally:
        os.fchdir(home)
        os.chroot(".")
        os.close(home)
    return placed


def _repeat_sandbox(spec: LaunchSpec, staged: list[StagedMount]) -> list[StagedMount]:
    """Return the mounts of the sandbox and of the volumes inside it, at `SANDBOX_PATH`."""
    return [
        each._replace(path=SANDBOX_PATH + each.path.removeprefix(spec.sandbox))
        for each in staged
        if f"{each.path}/".startswith(f"{spec.sandbox}/")
    ]


def recreate_root_path(root: str) -> None:
    """Create an empty directory at the staged root's path. Every runtime command enters it."""
    if not os.path.isdir(root):
        _mount_staging_tmpfs(os.path.dirname(root))
        os.mkdir(root, 0o755)


def _mount_staging_tmpfs(staging: str) -> None:
    mount("tmpfs", staging, "tmpfs", NO_SETUID, "mode=755,size=1m")


def _mount_image(
    spec: LaunchSpec, mounts: RootMounts, template: TemplateNamespaces, owner: int
) -> tuple[int, Account]:
    """Return an overlay mount of the image, and the task's account in that image."""
    home = os.open("/proc/self/ns/mnt", os.O_RDONLY | os.O_CLOEXEC)
    join_namespaces(template.mounts, CLONE_NEWNS)
    unshare_namespaces(CLONE_NEWNS)
    top = mount_overlay(mounts, owner)
    os.chroot("/root")  # Keeps the image's symbolic links inside it.
    os.chdir("/")
    account = find_image_account(spec.user)
    complete_image_dirs(owner)
    if spec.working_directory:
        make_directories(spec.working_directory, owner)
    for _, path in mounts.binds:
        if os.path.isabs(path):
            os.close(open_image_mount_point(spec, path, owner))
    join_namespaces(home, CLONE_NEWNS)  # This also leaves the chroot.
    os.close(home)
    return top, account


def _find_staging_dir(needed: tuple[str, ...]) -> str:
    """Return a candidate directory that contains none of the `needed` paths."""
    for staging in STAGING_CANDIDATES:
        if os.path.isdir(staging) and not any(
            f"{path}/".startswith(f"{staging}/") for path in needed
        ):
            return staging
    raise StepError("root", f"none of {', '.join(STAGING_CANDIDATES)} is usable for staging")


def _mount_on_new_path(tree: int, path: str) -> str:
    """Attach a tree on a new file or directory, and return the path."""
    if stat.S_ISDIR(os.fstat(tree).st_mode):
        os.mkdir(path, 0o755)
    else:
        os.close(os.open(path, os.O_CREAT | os.O_WRONLY | os.O_CLOEXEC, 0o644))
    move_mount(tree, path)
    return path


def _describe_mount(source: str, path: str) -> StagedMount:
    """Describe a bind mount with its current flags. crun clears every flag that is not listed."""
    flags = os.statvfs(source).f_flag
    return StagedMount(
        path, source, tuple(name for flag, name in MOUNT_OPTIONS.items() if flags & flag)
    )


def _stage_system(spec: LaunchSpec, staging: str, groups: list[CgroupMount]) -> list[StagedMount]:
    """Prepare /sys and the cgroups' mount points. A new sysfs shows the container's network."""
    staged_mounts = []
    if not spec.layers:
        detach_host_cgroups(f"{staging}/root")
    if spec.layers or spec.has_network:
        system = f"{staging}/system"
        os.mkdir(system, 0o755)
        mount("sysfs", system, "sysfs", READ_ONLY | NOSUID_NODEV_NOEXEC)
        staged_mounts.append(_describe_mount(system, "/sys"))
    if groups and groups[0].name:
        layout = f"{staging}/groups"
        os.mkdir(layout)
        mount_v1_layout(layout, groups)
        staged_mounts.append(_describe_mount(layout, CGROUP_ROOT))
    return staged_mounts


def _stage_tmpfs_mounts(spec: LaunchSpec, staging: str, owner: int) -> list[StagedMount]:
    """Return the mounts of /run, /tmp and /var/tmp that are in memory, as in native containers."""
    staged_mounts = []
    if not (spec.layers and spec.changes):
        run = f"{staging}/run"
        os.mkdir(run)
        mount("tmpfs", run, "tmpfs", NOSUID_NODEV, f"mode=755,uid={owner},gid={owner}")
        make_sticky_directory(f"{run}/lock", owner)
        staged_mounts.append(_describe_mount(run, "/run"))
    if not spec.changes:
        source = f"{staging}/temporary"
        os.mkdir(source)
        mount("tmpfs", source, "tmpfs", NOSUID_NODEV, "mode=1777")
        staged_mounts.append(_describe_mount(source, TMP))
        if os.path.isdir(f"{staging}/root{VAR_TMP}"):
            staged_mounts.append(_describe_mount(source, VAR_TMP))
    return staged_mounts
