"""Pins: cpus for containers that want them without other pinned ones beside them."""

import os

from agent.cgroups.hierarchy import Hierarchy
from agent.containerizer import runtime_dir
from agent.containerizer.runtime_dir import StepError


def choose_cpus(containers: str, cpus_milli: int, hierarchy: Hierarchy | None) -> str:
    """Return as many cpus as a container has, rounded up, as the kernel lists them.

    What others have is read from their orders in the directory of all. Raises: StepError.
    """
    if hierarchy is None or "cpuset" not in hierarchy.name:
        raise StepError("pin", "no cpus can be set apart: no cpuset cgroup is mounted")
    taken: set[int] = set()
    for name in os.listdir(containers):
        directory = f"{containers}/{name}"
        try:
            if runtime_dir.read_exit(directory) is None:
                taken.update(
                    map(int, filter(None, runtime_dir.read_spec(directory).cpus.split(",")))
                )
        except (OSError, ValueError):  # it comes or goes
            continue
    count = max(1, -(-cpus_milli // 1000))
    free = sorted(os.sched_getaffinity(0) - taken)
    if len(free) < count:
        text = f"{count} cpus are wanted that no other pinned task has, {len(free)} are left"
        raise StepError("pin", text)
    return ",".join(map(str, free[:count]))
