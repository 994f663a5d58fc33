"""Runs containers in a virtual machine that has only cgroup v2, and reports the results.

Says on the console, in words and numbers, what became of each.
"""

import asyncio
import os
import signal
import sys
from dataclasses import replace
from pathlib import Path

from agent.containerizer.exec_request import ExecRequest
from agent.containerizer.interface import Amounts, Exited, LaunchFailed, Started
from protocol.messages.values import ContainerUsage, Isolation
from tests.faults.programs.delegated_agents import run_scenarios
from tests.support.containers import (
    TRY_PORTS,
    Containers,
    make_containerizer,
    python,
    read_oom_score,
)

MIB = 1 << 20
# Whoever asks for his pages at once has them for a third of what they cost one by one in a guest.
BLOCK = "mmap.mmap(-1, 1 << 20, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE)"
HOG = f"import mmap\nx = []\nwhile True: x.append({BLOCK})"
FORKER = """
import os, time
made = 0
try:
    while made < 100:
        if os.fork() == 0:
            time.sleep(60)
        made += 1
except OSError as error:
    print(made, error.errno, flush=True)
"""
WRITER = f"""
import mmap, os, subprocess
for _ in range(2):
    subprocess.Popen(["sleep", "3600"], start_new_session=True)
held, block = [{BLOCK} for _ in range(40)], mmap.mmap(-1, 1 << 16)
file = os.open("data", os.O_WRONLY | os.O_CREAT | os.O_DIRECT)
while True:
    os.pwrite(file, block, 0)
"""
WRITE_BYTES_MAX = MIB  # a second
PORTS = ((31000, 31001),)
PERIODS = 8


def say(*words: object) -> None:
    print(*words, flush=True)


def usage_of(containers: Containers, name: str) -> ContainerUsage:
    usage = containers.containerizer.usage(name)
    assert usage is not None
    return usage


def group_of(name: str) -> Path:
    (group,) = Path("/sys/fs/cgroup/quorate").glob(f"*/{name}")
    return group


async def start_writer(containers: Containers) -> Started:
    """Begin what is there all the time, as neighbour of the others."""
    isolation = Isolation(write_bytes_max=WRITE_BYTES_MAX)
    spec = replace(containers.spec("writer", *python(WRITER)), isolation=isolation)
    writer = await containers.launch_spec(spec)
    say("scores", *map(read_oom_score, (containers.containerizer.launcher_pid, writer.pid)))
    return writer


async def exceed_limits(containers: Containers) -> None:
    """Have containers want more memory, processes, ports and processor time than they may."""
    spec = replace(containers.spec("hog", *python(HOG)), memory_bytes=32 * MIB)
    await containers.launch_spec(spec)
    exited = await containers.end_of("hog")
    say("hog", exited.is_out_of_memory, exited.memory_peak_bytes // MIB)
    spec = replace(containers.spec("forks", *python(FORKER + TRY_PORTS)), pids_max=5, ports=PORTS)
    await containers.launch_spec(spec)
    await containers.end_of("forks")
    forks, ports = containers.output("forks").splitlines()
    say("forks", forks)
    say("ports", *sorted(set(ports.split())))
    spec = replace(containers.spec("spin", *python("while True: pass")), cpus_milli=200)
    await containers.launch_spec(spec)
    usage = usage_of(containers, "spin")
    while usage.periods < PERIODS:
        await asyncio.sleep(0.05)
        usage = usage_of(containers, "spin")
    share = usage.cpu_ns / (usage.periods * 100_000_000)
    say("spin", usage.throttled_periods > 0, share < 0.3)
    spec = replace(containers.spec("refused", "true"), pids_max=1 << 30)  # more than there can be
    failed = await containers.containerizer.launch(spec)
    assert isinstance(failed, LaunchFailed)
    say("refusal", failed.step, *Path("/sys/fs/cgroup/quorate").glob("*/refused"))


async def resize(containers: Containers) -> None:
    """Give the writer other amounts, then less than it uses."""
    for name, amounts in (("resized", (500, 96 * MIB)), ("refused", (200, 32 * MIB))):
        fault = await containers.containerizer.resize("writer", Amounts(*amounts))
        files = ("cpu.max", "memory.max", "memory.high")
        limits = [(group_of("writer") / file).read_text().strip() for file in files]
        say(name, *limits, fault.partition(", ")[2])


async def restart_agent(containers: Containers, writer: Started) -> None:
    """Have another agent take back what runs, and hear of what ended while there was none."""
    before, spinner = usage_of(containers, "writer"), await containers.containerizer.adopt("spin")
    assert isinstance(spinner, Started)
    await containers.containerizer.stop()
    os.kill(spinner.pid, signal.SIGTERM)
    await containers.replace()
    is_same = await containers.containerizer.adopt("writer") == writer
    after = usage_of(containers, "writer")
    say("adopted", is_same, after.cpu_ns >= before.cpu_ns > 0)
    ended = await containers.containerizer.adopt("spin")
    exited = ended if isinstance(ended, Exited) else await containers.end_of("spin")
    say("unseen", exited.signal, exited.was_lost)


async def visit(containers: Containers) -> None:
    entry = ExecRequest(["cat", "/proc/self/cgroup"], {})
    entered = await containers.containerizer.enter("writer", entry)
    assert not isinstance(entered, LaunchFailed), entered
    say("visit", await entered.ended, os.read(entered.outputs[1], 99).decode().strip())
    entered.close()


async def list_cgroup_mounts(containers: Containers) -> None:
    """Print the root and the mount point of each cgroup mount that a container has."""
    await containers.launch("mounts", "grep", " - cgroup", "/proc/self/mountinfo")
    await containers.end_of("mounts")
    lines = containers.output("mounts").splitlines()
    say("mounts", *(field for line in lines for field in line.split()[3:5]))


async def end_writer(containers: Containers, first: ContainerUsage) -> None:
    """Say whether it wrote no faster than it may, and whether its children went with it."""
    last = usage_of(containers, "writer")
    written = last.io_write_bytes - first.io_write_bytes
    seconds = (last.stamp_ns - first.stamp_ns) / 1e9
    say("written", 0 < written < WRITE_BYTES_MAX * (seconds + 1), written, seconds)
    processes = len((group_of("writer") / "cgroup.procs").read_text().split())
    await containers.containerizer.kill("writer", grace_s=0)
    exited = await containers.end_of("writer")
    say("tree", processes, exited.signal, (group_of("writer") / "cgroup.procs").read_text())


async def run_crun(containers: Containers) -> None:
    """Go on with another backend, beside containers that are there; say what limit it shows."""
    await containers.replace(make_containerizer(containers.work_dir, "crun"))
    await containers.launch("crun", "cat", "/sys/fs/cgroup/memory.max")
    await containers.end_of("crun")
    say("crun", containers.output("crun").strip())


async def main(work_dir: str, *others: str) -> None:
    async with Containers(work_dir) as containers:
        say("isolation", *containers.containerizer.isolation)
        writer = await start_writer(containers)
        first = usage_of(containers, "writer")
        await exceed_limits(containers)
        await resize(containers)
        await restart_agent(containers, writer)
        await visit(containers)
        await list_cgroup_mounts(containers)
        await end_writer(containers, first)
        if "crun" in others:
            await run_crun(containers)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
    runtime = "crun" if "crun" in sys.argv else ""
    run_scenarios(f"{sys.argv[1]}/delegated", runtime, is_brief="brief" in sys.argv)
