"""Detect the isolation that this host supports, and explain each feature that is missing."""

import contextlib
import errno
import hashlib
import os
from dataclasses import dataclass, field

from agent.cgroups.bpf_ports import allow_ports
from agent.cgroups.controllers import LIMITING
from agent.cgroups.delegation import Delegation
from agent.cgroups.hierarchy import AGENT_LEAF, ExtraLimits, Hierarchy
from agent.cgroups.mounts import find_base, find_hierarchy
from agent.cgroups.orphans import lock_tree
from agent.cgroups.v1 import HierarchyV1
from agent.cgroups.v2 import HierarchyV2
from agent.containerizer.linux.seccomp import DEFAULT_FILTER
from agent.containerizer.linux.template_namespaces import MissingFeatures

NAMESPACES = ("pid", "mnt", "uts", "ipc", "cgroup")
CONTROL = "cgroup.subtree_control"  # cgroup v2: enables controllers for child cgroups.


@dataclass(frozen=True, slots=True)
class Runtime:
    """An OCI runtime, and a JSON merge patch (RFC 7396) for the config.json that it receives.

    An empty `program` selects the native isolation.
    """

    program: str = ""
    changes: dict[str, object] = field(default_factory=dict)


NO_RUNTIME = Runtime()


@dataclass(frozen=True, slots=True)
class Isolation:
    """The isolation of one agent's containers.

    `enforced` lists the active features. `reductions` has a sentence for each missing one.
    """

    hierarchy: Hierarchy | None
    has_namespaces: bool
    enforced: tuple[str, ...]
    reductions: tuple[str, ...]
    is_filtered: bool = False  # Whether seccomp filters are available.
    runtime: Runtime = NO_RUNTIME


NO_ISOLATION = Isolation(
    hierarchy=None,
    has_namespaces=False,
    enforced=(),
    reductions=("tasks are not isolated or limited: the process backend is selected",),
)


def choose_isolation(
    work_dir: str, missing_features: MissingFeatures, runtime: Runtime = NO_RUNTIME
) -> Isolation:
    """Prepare the cgroups and return the available isolation, given the launcher's probes."""
    enforced: list[str] = []
    reductions: list[str] = []
    hierarchy, missing = _prepare_hierarchy(work_dir, runtime)
    reductions += missing
    if hierarchy is not None:
        enforced.append(hierarchy.name)
        if not hierarchy.protects_memory():
            reductions.append(_explain_unprotected(hierarchy))
    if problem := _restrict_ports(hierarchy, missing_features):
        reductions.append(f"tasks may listen on any host port: {problem}")
    else:
        enforced.append("ports")
    if missing_features.namespaces:
        text = "tasks see all processes and may change host files"
        reductions.append(f"{text}: {missing_features.namespaces}")
    else:
        users = () if missing_features.users else ("user",)
        enforced.append("namespaces:" + ",".join((*NAMESPACES, *users)))
        if missing_features.users:
            text = "tasks that run as root may read the host's root-only files"
            reductions.append(f"{text}; run tasks as another user: {missing_features.users}")
    reductions.append("tasks share the host's network unless they request their own")
    if DEFAULT_FILTER:
        enforced.append("seccomp")
    else:
        reductions.append("tasks may make any system call: no seccomp filter for this architecture")
    has_namespaces = not missing_features.namespaces
    descriptions = (tuple(enforced), tuple(reductions))
    return Isolation(hierarchy, has_namespaces, *descriptions, bool(DEFAULT_FILTER), runtime)


def find_port_groups(work_dir: str) -> str:
    """Return the v2 cgroup that the launcher must join to restrict ports. Empty if none."""
    if os.geteuid() != 0:
        return ""
    hierarchy = _find_hierarchy(work_dir)[0]
    return hierarchy.port_groups if isinstance(hierarchy, HierarchyV1) else ""


def lock_cgroups(work_dir: str) -> int:
    """Lock the agent's cgroup tree until the returned descriptor is closed. -1 if it has none."""
    hierarchy = _find_hierarchy(work_dir)[0]
    if hierarchy is None:
        return -1
    # Other agents look for the lock at the top of the mounts, and below their own cgroups.
    points = Delegation().mounts.points
    parents = (hierarchy.home, *hierarchy.parents())
    for directory in sorted(parents, key=lambda each: find_base(each) not in points):
        with contextlib.suppress(OSError):  # `choose_isolation` reports the reason.
            return lock_tree(directory)
    return -1


def _explain_unprotected(hierarchy: Hierarchy) -> str:
    reason = "the kernel ignores memory.soft_limit_in_bytes of cgroup v1; use cgroup v2"
    if isinstance(hierarchy, HierarchyV2):
        reason = (
            f"memory.low of {hierarchy.find_unprotected()} is 0; "
            "raise it, for example with MemoryLow= in its systemd unit"
        )
    return f"requested memory is not protected from reclaim: {reason}"


def _restrict_ports(hierarchy: Hierarchy | None, missing_features: MissingFeatures) -> str:
    """Restrict containers to their assigned ports. Return the reason if that is not possible."""
    if hierarchy is None:
        return "cgroups are not available"
    if not hierarchy.port_groups:
        return "cgroup v2 is not mounted"
    problem = missing_features.ports if os.geteuid() == 0 else "the agent does not run as root"
    try:
        if not problem:
            allow_ports(hierarchy.port_groups, ())
    except OSError as error:
        problem = error.strerror or str(error)
    if problem:
        hierarchy.port_groups = ""
    return problem


def name_tree(work_dir: str) -> str:
    """Return the name of an agent's cgroup tree, which is unique for its work directory."""
    return hashlib.sha256(work_dir.encode()).hexdigest()[:12]


def _find_hierarchy(work_dir: str) -> tuple[Hierarchy | None, tuple[str, ...]]:
    delegation, tree = Delegation(), name_tree(work_dir)
    bases = delegation.find_bases(work_dir, tree)
    mounts, usable = delegation.mounts, delegation.find_usable_mounts(bases)
    hierarchy, missing = find_hierarchy(mounts, tree, bases=bases)
    if usable.has_v1_limits:  # Otherwise `prepare` fails, and its error names the cause.
        hierarchy = find_hierarchy(usable, tree, bases=bases)[0]
        missing += tuple(
            f"{name} is not limited: this user may not create cgroups in {mounts.v1[name]}"
            for name in LIMITING
            if name in mounts.v1 and name not in usable.v1
        )
    if isinstance(hierarchy, HierarchyV2) and delegation.blocks_restart(bases[mounts.v2]):
        missing += (
            "systemd cannot restart this agent while tasks run: "
            f"add DelegateSubgroup={AGENT_LEAF} to its unit, or drain it before each restart",
        )
    return hierarchy, missing


def _prepare_hierarchy(work_dir: str, runtime: Runtime) -> tuple[Hierarchy | None, tuple[str, ...]]:
    hierarchy, missing = _find_hierarchy(work_dir)
    if hierarchy is None:
        return None, missing
    try:
        hierarchy.prepare(holds_devices=not runtime.program)
    except OSError as error:
        return None, (f"cpu, memory and pids are not limited: {explain_cgroup_error(error)}",)
    problem = hierarchy.explain_disk(ExtraLimits(io_weight=1))
    return hierarchy, (*missing, problem) if problem else missing


def explain_cgroup_error(error: OSError) -> str:
    """Explain why cgroups cannot be created. The text names the base, not the agent's tree."""
    path = str(error.filename or "")
    parent = (find_base(f"{path}/") or path).partition(f"/{AGENT_LEAF}")[0]
    parent = parent.removesuffix(f"/{CONTROL}")
    if not parent:
        return error.strerror or str(error)
    if error.errno in (errno.EACCES, errno.EPERM):
        return f"this user may not create cgroups in {parent}"
    if error.errno == errno.EROFS:
        return f"{parent} is mounted read-only"
    return f"cannot create cgroups in {parent}: {(error.strerror or 'unknown error').lower()}"
