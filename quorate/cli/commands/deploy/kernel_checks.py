"""Check the kernel features that an agent needs for full isolation. No check changes the host."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator

from agent.cgroups.delegation import Delegation
from agent.cgroups.mounts import Mounts, find_hierarchy
from agent.containerizer.linux.seccomp import DEFAULT_FILTER
from agent.containerizer.linux.template_namespaces import MissingFeatures
from observability.diagnosis.results import ok, warning
from protocol.messages.operator import DiagnosticCheck

PROBE = "quorate.cli.commands.deploy.kernel_probe"
PROBE_S_MAX = 60
FULL_ISOLATION_FROM = (5, 14)


def check_kernel(work_dir: str) -> Iterator[DiagnosticCheck]:
    """Yield the checks for an agent whose work directory is in the existing `work_dir`."""
    yield check_release(os.uname().release)
    yield from check_cgroups(Delegation().mounts)
    if os.geteuid() == 0:
        yield from check_namespaces(_probe(work_dir))
    else:
        yield warning(
            "namespaces",
            "only root can create namespaces, so they were not checked",
            "run `quorate doctor` and the agent as root",
        )
    if DEFAULT_FILTER and os.path.exists("/proc/sys/kernel/seccomp"):
        yield ok("seccomp", "system calls can be filtered")
    else:
        yield warning(
            "seccomp",
            "tasks may make any system call",
            "run agents on x86_64 or aarch64, with a kernel that has CONFIG_SECCOMP_FILTER",
        )


def check_release(release: str) -> DiagnosticCheck:
    """Check the kernel's version."""
    if tuple(map(int, re.findall(r"\d+", release)[:2])) >= FULL_ISOLATION_FROM:
        return ok("kernel", f"Linux {release}")
    return warning(
        "kernel",
        f"Linux {release} cannot restrict the ports of tasks; before 5.12, it cannot run images",
        "upgrade to Linux 5.14 or later",
    )


def check_cgroups(mounts: Mounts) -> Iterator[DiagnosticCheck]:
    """Check that CPU, memory and processes can be limited, and that ports can be restricted."""
    hierarchy, missing = find_hierarchy(mounts, "doctor")
    for text in missing:
        yield warning(
            "cgroups", text, "boot with cgroup v2 and its cpu, memory and pids controllers"
        )
    if hierarchy is None:
        return
    if not mounts.v2:
        remedy = "boot with systemd.unified_cgroup_hierarchy=1"
        yield warning("cgroups", "without cgroup v2, tasks may listen on any host port", remedy)
    elif os.geteuid() == 0 and not os.access(mounts.limiting_points[0], os.W_OK):
        remedy = "mount it writable, or run the agent outside a container"
        yield warning("cgroups", f"{mounts.limiting_points[0]} is read-only", remedy)
    elif not missing:
        yield ok("cgroups", f"CPU, memory and processes can be limited ({hierarchy.name})")


def check_namespaces(missing: MissingFeatures) -> Iterator[DiagnosticCheck]:
    """Describe the result of the launcher's probe."""
    if missing.namespaces:
        yield warning(
            "namespaces",
            f"tasks would see all processes and could change host files: {missing.namespaces}",
            "run the agent as root on Linux 5.12 or later, outside any restricted container",
        )
    elif missing.users:
        yield warning(
            "namespaces",
            f"tasks that run as root could read the host's root-only files: {missing.users}",
            "put `work_dir` on ext4, XFS or btrfs, and set user.max_user_namespaces above 0",
        )
    else:
        yield ok("namespaces", "namespaces, user namespaces and idmapped mounts work")


def _probe(work_dir: str) -> MissingFeatures:
    command = [sys.executable, "-P", "-m", PROBE, work_dir]
    try:
        done = subprocess.run(command, capture_output=True, check=True, timeout=PROBE_S_MAX)
    except subprocess.SubprocessError as error:
        return MissingFeatures(f"the probe failed: {error}")
    return MissingFeatures(**json.loads(done.stdout))
