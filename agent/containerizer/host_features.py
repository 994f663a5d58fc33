"""What containers can be fenced with on this machine, and what not and why."""

import errno
import hashlib
import os
from dataclasses import dataclass, field

from agent.cgroups.bpf_ports import allow_ports
from agent.cgroups.hierarchy import Hierarchy, Wishes
from agent.cgroups.mounts import OURS, find_hierarchy, parse_mounts
from agent.cgroups.orphans import lock_tree
from agent.cgroups.v1 import HierarchyV1
from agent.containerizer.linux.seccomp import USUAL
from agent.containerizer.linux.template_namespaces import Obstacles

NAMESPACES = ("pid", "mnt", "uts", "ipc", "cgroup")
CONTROL = "cgroup.subtree_control"  # of version 2: lets the groups below use a controller


@dataclass(frozen=True, slots=True)
class Runtime:
    """A program that isolates in our place, and changes of what it is told, as RFC 7396 has them.

    Without a program it is us.
    """

    program: str = ""
    changes: dict[str, object] = field(default_factory=dict)


OURSELVES = Runtime()


@dataclass(frozen=True, slots=True)
class Isolation:
    """The fences of one agent's containers, and both said in words."""

    hierarchy: Hierarchy | None
    has_namespaces: bool
    enforced: tuple[str, ...]
    reductions: tuple[str, ...]
    is_filtered: bool = False  # what tasks call of the kernel
    runtime: Runtime = OURSELVES


NONE = Isolation(
    hierarchy=None,
    has_namespaces=False,
    enforced=(),
    reductions=("nothing is isolated or limited: the process backend was chosen",),
)


def choose_isolation(
    work_dir: str, obstacles: Obstacles, runtime: Runtime = OURSELVES
) -> Isolation:
    """Prepare what can be enforced; `obstacles` are the launcher's reasons against namespaces."""
    enforced: list[str] = []
    reductions: list[str] = []
    hierarchy, missing = _prepare_groups(work_dir, runtime)
    reductions += missing
    if hierarchy is not None:
        enforced.append(hierarchy.name)
    if fault := _guard_ports(hierarchy, obstacles):
        reductions.append(f"tasks may listen on any port of the machine: {fault}")
    else:
        enforced.append("ports")
    if obstacles.namespaces:
        text = "tasks see all processes and may change files of the machine"
        reductions.append(f"{text}: {obstacles.namespaces}")
    else:
        users = () if obstacles.users else ("user",)
        enforced.append("namespaces:" + ",".join((*NAMESPACES, *users)))
        if obstacles.users:
            text = "tasks that run as root may read what only root may read"
            reductions.append(f"{text}, give tasks a user: {obstacles.users}")
    reductions.append("tasks that ask for no network of their own share the machine's")
    if obstacles.outputs:
        reductions.append(f"`> /dev/stdout` empties a task's output: {obstacles.outputs}")
    if USUAL:
        enforced.append("seccomp")
    else:
        reductions.append("tasks may make any system call: this processor's are not known")
    has_namespaces = not obstacles.namespaces
    words = (tuple(enforced), tuple(reductions))
    return Isolation(hierarchy, has_namespaces, *words, bool(USUAL), runtime)


def find_port_groups(work_dir: str) -> str:
    """Return the group that a launcher must be in, so that ports are guarded; empty: in none."""
    if os.geteuid() != 0:
        return ""
    hierarchy = _find_groups(work_dir)[0]
    return hierarchy.port_groups if isinstance(hierarchy, HierarchyV1) else ""


def lock_groups(work_dir: str) -> int:
    """Hold the groups of an agent while the returned file is open; -1: it can have none."""
    hierarchy = _find_groups(work_dir)[0]
    try:
        return lock_tree(hierarchy.home) if hierarchy is not None else -1
    except OSError:  # the choice of isolation says why
        return -1


def _guard_ports(hierarchy: Hierarchy | None, obstacles: Obstacles) -> str:
    """Let containers bind no port that they were not given; return why that cannot be."""
    if hierarchy is None:
        return "it has no control groups"
    if not hierarchy.port_groups:
        return "there are no control groups of version 2"
    fault = obstacles.ports
    try:
        if not fault:
            allow_ports(hierarchy.port_groups, ())
    except OSError as error:
        fault = error.strerror or str(error)
    if fault:
        hierarchy.port_groups = ""
    return fault


def name_tree(work_dir: str) -> str:
    """Return what the groups of one agent are called, apart from those of others."""
    return hashlib.sha256(work_dir.encode()).hexdigest()[:12]


def _find_groups(work_dir: str) -> tuple[Hierarchy | None, tuple[str, ...]]:
    with open("/proc/self/mountinfo", encoding="utf-8") as file:
        return find_hierarchy(parse_mounts(file.read()), name_tree(work_dir))


def _prepare_groups(work_dir: str, runtime: Runtime) -> tuple[Hierarchy | None, tuple[str, ...]]:
    hierarchy, missing = _find_groups(work_dir)
    if hierarchy is None:
        return None, missing
    try:
        hierarchy.prepare(holds_devices=not runtime.program)
    except OSError as error:
        return None, (f"cpu, memory and pids are not limited: {explain_no_groups(error)}",)
    fault = hierarchy.explain_disk(Wishes(io_weight=1))
    return hierarchy, (*missing, fault) if fault else missing


def explain_no_groups(error: OSError) -> str:
    """Say why no control groups can be made: the part of the tree, rather than our place there."""
    path = str(error.filename or "")
    place = path.partition(f"/{OURS}/")[0].removesuffix(f"/{OURS}").removesuffix(f"/{CONTROL}")
    if not place:
        return error.strerror or str(error)
    if error.errno in (errno.EACCES, errno.EPERM):
        return f"this user may not make groups in {place}"
    if error.errno == errno.EROFS:
        return f"{place} is mounted read-only"
    return f"no groups can be made in {place}: {(error.strerror or 'no reason is known').lower()}"
