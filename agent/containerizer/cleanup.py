"""Burials: that nothing is left of a container: no process, no control group, no record."""

import asyncio
import os
import shutil
import signal

import structlog

from agent.cgroups.hierarchy import Hierarchy
from agent.containerizer.container import kill_directly
from agent.containerizer.linux.processes import has_ended, open_process, send_signal
from agent.containerizer.runtime_dir import PidRecord

END_TRIES_MAX = 2000  # at PAUSE_S: a killed container that is not empty yet
PAUSE_S = 0.005
REMOVED_PREFIX = ".gone-"

log = structlog.get_logger()


async def kill_container(hierarchy: Hierarchy | None, container: str, record: PidRecord) -> None:
    """End whatever still runs of a container, by its supervisor if that lives."""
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
    log.warning("processes of a container do not end", container=container)


async def remove_cgroups(hierarchy: Hierarchy, container: str) -> bool:
    """End whoever is in the groups of a container, and take them away; False: somebody stays."""
    for _ in range(END_TRIES_MAX):
        hierarchy.kill(container)
        if hierarchy.remove(container):
            return True
        await asyncio.sleep(PAUSE_S)
    log.warning("a control group stays busy", container=container)
    return False


def remove_runtime_dir(directory: str) -> None:
    """Remove a runtime directory at once: half a record would tell another story."""
    gone = f"{os.path.dirname(directory)}/{REMOVED_PREFIX}{os.path.basename(directory)}"
    try:
        os.rename(directory, gone)
    except FileNotFoundError:
        return
    shutil.rmtree(gone, ignore_errors=True)


async def remove_orphans(containers: str, hierarchy: Hierarchy | None) -> None:
    """Remove what a removal that was cut short, or a launch that never was, left over."""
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
    """Have the supervisor behind a pidfd end its container, and return once it is gone."""
    send_signal(supervisor, signal.SIGTERM)
    for _ in range(END_TRIES_MAX):
        if has_ended(supervisor):
            return
        await asyncio.sleep(PAUSE_S)
