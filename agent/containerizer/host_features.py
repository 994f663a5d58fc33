"""What containers can be fenced with on this machine, and what not and why."""

import errno
import hashlib
import os
from dataclasses import dataclass, field

from agent.cgroups.bpf_ports import allow_ports
from agent.cgroups.hierarchy import ExtraLimits, Hierarchy
from agent.cgroups.mounts import OURS, find_hierarchy, parse_mounts
from agent.cgroups.orphans import lock_tree
from agent.cgroups.v1 import HierarchyV1
from agent.containerizer.linux.seccomp import DEFAULT_FILTER
from agent.containerizer.linux.template_namespaces import MissingFeatures

NAMESPACES = ("pid", "mnt", "uts", "ipc", "cgroup")
CONTROL = "cgroup.subtree_control"  # of version 2: lets the groups below use a controller


@dataclass(frozen=True, slots=True)
class Runtime:
    """A program that isolates in our place, and changes of what it is told, as RFC 7396 has them.

    Without a program it is us.
    """

    program: str = ""
    changes: dict[str, object] = field(default_factory=dict)


NO_RUNTIME = Runtime()


@dataclass(frozen=True, slots=True)
class Isolation:
    """The fences of one agent's containers, and both said in words."""

    hierarchy: Hierarchy | None
    has_namespaces: bool
    enforced: tuple[str, ...]
    reductions: tuple[str, ...]
    is_filtered: bool = False  # what tasks call of the kernel
    runtime: Runtime = NO_RUNTIME


NO_ISOLATION = Isolation(
    hierarchy=None,
    has_namespaces=False,
    enforced=(),
    reductions=("nothing is isolated or limited: the process backend was chosen",),
)


def choose_isolation(
    work_dir: str, missing_features: MissingFeatures, runtime: Runtime = NO_RUNTIME
) -> Isolation:
    """Prepare what can be enforced; `missing_features` are the launcher's reasons against namespaces."""
    enforced: list[str] = []
    reductions: list[str] = []
    hierarchy, missing = _prepare_hierarchy(work_dir, runtime)
    reductions += missing
    if hierarchy is not None:
        enforced.append(hierarchy.name)
        if not hierarchy.protects_memory():
            reductions.append(
                "requested memory is not protected from reclaim: the kernel ignores "
                "memory.soft_limit_in_bytes of cgroup v1; use cgroup v2"
            )
    if problem := _restrict_ports(hierarchy, missing_features):
        reductions.append(f"tasks may listen on any port of the machine: {problem}")
    else:
        enforced.append("ports")
    if missing_features.namespaces:
        text = "tasks see all processes and may change files of the machine"
        reductions.append(f"{text}: {missing_features.namespaces}")
    else:
        users = () if missing_features.users else ("user",)
        enforced.append("namespaces:" + ",".join((*NAMESPACES, *users)))
        if missing_features.users:
            text = "tasks that run as root may read what only root may read"
            reductions.append(f"{text}, give tasks a user: {missing_features.users}")
    reductions.append("tasks that ask for no network of their own share the machine's")
    if DEFAULT_FILTER:
        enforced.append("seccomp")
    else:
        reductions.append("tasks may make any system call: this processor's are not known")
    has_namespaces = not missing_features.namespaces
    words = (tuple(enforced), tuple(reductions))
    return Isolation(hierarchy, has_namespaces, *words, bool(DEFAULT_FILTER), runtime)


def find_port_groups(work_dir: str) -> str:
    """Return the group that a launcher must be in, so that ports are guarded; empty: in none."""
    if os.geteuid() != 0:
        return ""
    hierarchy = _find_hierarchy(work_dir)[0]
    return hierarchy.port_groups if isinstance(hierarchy, HierarchyV1) else ""


def lock_cgroups(work_dir: str) -> int:
    """Hold the groups of an agent while the returned file is open; -1: it can have none."""
    hierarchy = _find_hierarchy(work_dir)[0]
    try:
        return lock_tree(hierarchy.home) if hierarchy is not None else -1
    except OSError:  # the choice of isolation says why
        return -1


def _restrict_ports(hierarchy: Hierarchy | None, missing_features: MissingFeatures) -> str:
    """Let containers bind no port that they were not given; return why that cannot be."""
    if hierarchy is None:
        return "it has no control groups"
    if not hierarchy.port_groups:
        return "there are no control groups of version 2"
    problem = missing_features.ports
    try:
        if not problem:
            allow_ports(hierarchy.port_groups, ())
    except OSError as error:
        problem = error.strerror or str(error)
    if problem:
        hierarchy.port_groups = ""
    return problem


def name_tree(work_dir: str) -> str:
    """Return what the groups of one agent are called, apart from those of others."""
    return hashlib.sha256(work_dir.encode()).hexdigest()[:12]


def _find_hierarchy(work_dir: str) -> tuple[Hierarchy | None, tuple[str, ...]]:
    with open("/proc/self/mountinfo", encoding="utf-8") as file:
        return find_hierarchy(parse_mounts(file.read()), name_tree(work_dir))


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
    """Say why no control groups can be made: the part of the tree, rather than our place there."""
    path = str(error.filename or "")
    parent = path.partition(f"/{OURS}/")[0].removesuffix(f"/{OURS}").removesuffix(f"/{CONTROL}")
    if not parent:
        return error.strerror or str(error)
    if error.errno in (errno.EACCES, errno.EPERM):
        return f"this user may not make groups in {parent}"
    if error.errno == errno.EROFS:
        return f"{parent} is mounted read-only"
    return f"no groups can be made in {parent}: {(error.strerror or 'no reason is known').lower()}"
