"""The guest of a power-loss test: a master, and an agent with tasks and a volume.

Waits for the cut with one task that runs, one that ended while no agent was there, and one whose
end nobody acknowledged. Says after the next boot what the agent tells of them.
"""

import asyncio
import os
import signal
from pathlib import Path

import structlog

from agent.containerizer import runtime_dir
from protocol.messages.agent import KeepVolumes, Launch, LaunchTasks, VolumeReports
from protocol.messages.values import Mount, TaskDescription, TaskState, Volume
from tests.support.scripted_master import AgentProcess, ScriptedMaster, cluster, until

WORK_DIR = Path("/run/disk0/work")
RELEASE = Path("/run/release")
READY = "READY"
KEEP = "echo kept > data/file && sync data/file data"


async def prepare(master: ScriptedMaster, agent: AgentProcess) -> None:
    master.send(KeepVolumes((Volume("data", 1, role="web", size_bytes=1 << 20),)))
    await master.hear(VolumeReports)
    master.launch(1, "runs", "exec sleep 1000")
    os.mkfifo(RELEASE)
    master.launch(2, "ends-unheard", f"exec cat {RELEASE}")
    command, mounts = ("/bin/sh", "-c", KEEP), (Mount("data", "data"),)
    keeps = TaskDescription(task_id="ends", command=command, volumes=mounts)
    master.send(LaunchTasks((Launch(3, "f1", "web", keeps),)))
    await master.status(1, TaskState.RUNNING)
    await master.status(2, TaskState.RUNNING)
    await master.end(3)
    await agent.end(signal.SIGKILL)
    RELEASE.write_text("")
    await until(lambda: not runtime_dir.is_supervised(f"{WORK_DIR}/containers/2"))


async def serve() -> None:
    async with cluster(WORK_DIR) as (master, agent):
        told = await master.registration()
        if not told.tasks:
            await prepare(master, agent)
            print(READY, flush=True)
            await asyncio.Event().wait()
        for task in sorted(told.tasks, key=lambda each: each.launch):
            print(task.task_id, task.state.name, task.reason.name)
        for volume in told.volumes:
            print(volume.id, (WORK_DIR / f"volumes/{volume.id}.1/file").read_text().strip())


if __name__ == "__main__":
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(40))
    asyncio.run(serve())
