"""Container cleanup: kill the processes, then remove the cgroups and the runtime directory."""

import asyncio
import os
import shutil

import structlog

from agent.cgroups.hierarchy import Hierarchy
from agent.containerizer.container import kill_directly
from agent.containerizer.grace_period import request_kill
from agent.containerizer.linux.processes import has_ended, open_process
from agent.containerizer.runtime_dir import PidRecord

END_TRIES_MAX = 2000  # At PAUSE_S each: a killed container gets 10 s to become empty.
PAUSE_S = 0.005
REMOVED_PREFIX = ".gone-"

log = structlog.get_logger()


async def kill_container(hierarchy: Hierarchy | None, container: str, record: PidRecord) -> None:
    """Kill all remaining processes of a container, through its supervisor if that is alive."""
    supervisor = open_process(record.supervisor, record.supervisor_ticks)
    if supervisor is not None:
        try:
            await _end_supervisor(supervisor)
        finally:
            os.close(supervisor)
    for _ in range(END_TRIES_MAX):
        kill_directly(record, hierarchy, container)
        if hierarchy is None or not hierarchy.processes(container):
            return
        await asyncio.sleep(PAUSE_S)
    log.warning("container processes did not exit after SIGKILL", container=container)


async def remove_cgroups(hierarchy: Hierarchy, container: str) -> bool:
    """Empty and remove a container's cgroups. Return False if one stays busy."""
    for _ in range(END_TRIES_MAX):
        hierarchy.kill(container)
        if hierarchy.remove(container):
            return True
        await asyncio.sleep(PAUSE_S)
    log.warning("cannot remove a busy cgroup", container=container)
    return False


def remove_runtime_dir(directory: str) -> None:
    """Remove a runtime directory. It is renamed first, so recovery never sees a part of it."""
    gone = f"{os.path.dirname(directory)}/{REMOVED_PREFIX}{os.path.basename(directory)}"
    try:
        os.rename(directory, gone)
    except FileNotFoundError:
        return
    shutil.rmtree(gone, ignore_errors=True)


async def remove_orphans(containers: str, hierarchy: Hierarchy | None) -> None:
    """Remove half-deleted runtime directories, and cgroups that have no runtime directory."""
    names = os.listdir(containers)
    for name in names:
        if name.startswith(REMOVED_PREFIX):
            shutil.rmtree(f"{containers}/{name}", ignore_errors=True)
    if hierarchy is None:
        return
    for container in hierarchy.containers():
        if container not in names:
            await remove_cgroups(hierarchy, container)


async def _end_supervisor(supervisor: int) -> None:
    """Make the supervisor with this pidfd kill its container, and wait for it to exit."""
    request_kill(supervisor)
    for _ in range(END_TRIES_MAX):
        if has_ended(supervisor):
            return
        await asyncio.sleep(PAUSE_S)
