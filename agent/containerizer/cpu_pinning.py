"""CPU pinning: choose CPUs that no other pinned container uses."""

import os

from agent.cgroups.hierarchy import Hierarchy
from agent.containerizer import runtime_dir
from agent.containerizer.runtime_dir import StepError


def choose_cpus(containers: str, cpus_milli: int, hierarchy: Hierarchy | None) -> str:
    """Return a cpuset list, such as "0,2", with `cpus_milli` rounded up to whole CPUs.

    The CPUs in use are read from the specs of the running containers in the directory `containers`.

    Raises: StepError.
    """
    if hierarchy is None or "cpuset" not in hierarchy.name:
        raise StepError("pin", "cannot pin CPUs: the cpuset cgroup controller is not available")
    taken: set[int] = set()
    for name in os.listdir(containers):
        directory = f"{containers}/{name}"
        try:
            if runtime_dir.read_exit(directory) is None:
                taken.update(
                    map(int, filter(None, runtime_dir.read_spec(directory).cpus.split(",")))
                )
        except (OSError, ValueError):  # The container is being created or destroyed.
            continue
    count = max(1, -(-cpus_milli // 1000))
    free = sorted(os.sched_getaffinity(0) - taken)
    if len(free) < count:
        text = f"cannot pin {count} CPUs: only {len(free)} are not pinned by other tasks"
        raise StepError("pin", text)
    return ",".join(map(str, free[:count]))
