"""Runs containerizers in delegated cgroups, on v1 or v2, and prints where their tasks end up.

Each scenario runs in a forked process, in cgroups that this program creates and removes.
"""

import asyncio
import os
import signal
import sys
import time
import traceback
from dataclasses import replace
from pathlib import Path

from agent.cgroups.controllers import LIMITING
from agent.cgroups.files import Files
from agent.cgroups.mounts import parse_mounts
from agent.containerizer.host_features import name_tree
from agent.containerizer.interface import Amounts
from agent.containerizer.linux.mounts import MNT_DETACH, MS_PRIVATE, MS_REC, mount, unmount
from agent.containerizer.linux.namespaces import (
    CLONE_NEWCGROUP,
    CLONE_NEWNS,
    unshare_namespaces,
)
from tests.support.containers import END_S_MAX, Containers, wait_for_end

MIB = 1 << 20
NOBODY = 65534
AS_NOBODY = (
    *("setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"),
    # The interpreter and the work directory may be below directories that only root can read.
    *("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"),
)
MOUNTS = parse_mounts(Path("/proc/self/mountinfo").read_text())
IS_V1 = MOUNTS.has_v1_limits
MEMORY_TOP = Path(MOUNTS.v1.get("memory", MOUNTS.v2))
MEMORY_MAX = "memory.limit_in_bytes" if IS_V1 else "memory.max"


def say(*words):
    print(*words, flush=True)


def own_cgroups(work_dir):
    """Return the cgroups to delegate. The other v1 hierarchies stay at their top."""
    return [Path(point, f"test-{name_tree(work_dir)}") for point in set(MOUNTS.limiting_points)]


def join(work_dir, pid=0):
    for cgroup in own_cgroups(work_dir):
        (cgroup / "cgroup.procs").write_text(str(pid))


def find_memory_cgroup(pid):
    lines = (line.split(":") for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines())
    wanted = "memory" if IS_V1 else ""
    return next(MEMORY_TOP / path[1:] for _, names, path in lines if wanted in names.split(","))


async def report_new_task(containers, word, base=None):
    """Launch a task, and print its cgroup relative to the delegated one and its memory limit."""
    spec = replace(containers.spec("new", "sleep", "3600"), memory_bytes=64 * MIB)
    cgroup = find_memory_cgroup((await containers.launch_spec(spec)).pid)
    tree = name_tree(containers.work_dir)
    path = str(cgroup.relative_to(base or MEMORY_TOP / f"test-{tree}")).replace(tree, "TREE")
    assert ",".join(LIMITING) in containers.containerizer.isolation[0]
    say(word, path, (cgroup / MEMORY_MAX).read_text().strip())


def read_low(*cgroups):
    return [(cgroup / "memory.low").read_text().strip() for cgroup in cgroups]


async def move_into_delegated_cgroup(work_dir):
    """Start a task at the top of the hierarchy, and restart the agent in a delegated cgroup."""
    async with Containers(work_dir) as containers:
        spec = containers.spec("old", "sleep", "3600")
        spec = replace(spec, memory_bytes=64 * MIB, memory_limit_bytes=128 * MIB)
        old = await containers.launch_spec(spec)
        cgroup = find_memory_cgroup(old.pid)
        assert cgroup.parents[2] == MEMORY_TOP
        if not IS_V1:
            say("low", *read_low(cgroup, *cgroup.parents[:2]))
        await containers.containerizer.stop()
        os.kill(containers.containerizer.launcher_pid, signal.SIGTERM)
        await wait_for_end(containers.containerizer.launcher_pid)
        join(work_dir)
        await containers.replace()
        await report_new_task(containers, "delegated")
        agent = containers.containerizer
        is_adopted = await agent.adopt("old") == old
        is_measured = agent.usage("old").memory_peak_bytes > 0
        assert await agent.resize("old", Amounts(500, 192 * MIB)) == ""
        limit = (cgroup / MEMORY_MAX).read_text().strip()
        await agent.kill("old", grace_s=0)
        say("earlier", is_adopted, is_measured, limit, (await containers.end_of("old")).signal)
        if not IS_V1:
            say("low-warning", any("MemoryLow=" in each for each in agent.reductions))
            (cgroup.parent / "keeps-the-parent").mkdir()
        await agent.destroy("old")
        if not IS_V1:
            say("low-after", *read_low(*cgroup.parents[:2]))
            assert not cgroup.exists()
            (cgroup.parent / "keeps-the-parent").rmdir()
            cgroup.parent.rmdir()
        tops = [Path(point, "quorate", name_tree(work_dir)) for point in MOUNTS.limiting_points]
        say("left", [str(each) for each in tops if each.exists()])


async def run_with_runtime(work_dir, runtime):
    join(work_dir)
    async with Containers(work_dir, runtime) as containers:
        await report_new_task(containers, "runtime")


async def run_in_container(work_dir):
    """Share the top of a cgroup namespace with another process, as in a Docker container."""
    join(work_dir)
    unshare_namespaces(CLONE_NEWNS | CLONE_NEWCGROUP)
    mount("none", "/", "none", MS_REC | MS_PRIVATE)
    for point in set(MOUNTS.limiting_points):
        options = ",".join(name for name, each in MOUNTS.v1.items() if each == point)
        unmount(point, MNT_DETACH)
        mount("cgroup", point, "cgroup" if IS_V1 else "cgroup2", 0, options)
    other = await asyncio.create_subprocess_exec("cat", stdin=asyncio.subprocess.PIPE)
    async with Containers(work_dir) as containers:
        await report_new_task(containers, "contained", MEMORY_TOP)
    other.stdin.close()
    await other.wait()


async def run_without_root(work_dir):
    for cgroup in own_cgroups(work_dir):
        files = ("", "tasks" if IS_V1 else "cgroup.subtree_control", "cgroup.procs")
        for name in files:
            os.chown(cgroup / name, NOBODY, NOBODY)
    os.chown(work_dir, NOBODY, NOBODY)
    join(work_dir)
    command = (*AS_NOBODY, sys.executable, "-m", __spec__.name, "unprivileged", work_dir)
    os.execvp(command[0], command)


async def continue_without_root(work_dir):
    async with Containers(work_dir) as containers:
        await report_new_task(containers, "unprivileged")


def run_scenario(scenario, work_dir, *arguments):
    os.makedirs(work_dir)
    for cgroup in own_cgroups(work_dir):
        cgroup.mkdir()
    if (pid := os.fork()) == 0:
        try:
            asyncio.run(scenario(work_dir, *arguments))
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.waitpid(pid, 0)
    deadline_s = time.monotonic() + END_S_MAX
    for cgroup in own_cgroups(work_dir):
        while cgroup.exists():  # The launcher has only just been told to exit.
            assert time.monotonic() < deadline_s, f"{cgroup} is still in use"
            for path, _, _ in os.walk(cgroup, topdown=False):
                Files().remove(path)
            time.sleep(0.01)


def run_scenarios(directory, runtime="", *, is_brief=False):
    run_scenario(move_into_delegated_cgroup, f"{directory}/moved")
    if is_brief:
        return
    run_scenario(run_without_root, f"{directory}/unprivileged")
    run_scenario(run_in_container, f"{directory}/contained")
    if runtime:
        run_scenario(run_with_runtime, f"{directory}/runtime", runtime)


if __name__ == "__main__":
    if sys.argv[1] == "unprivileged":
        asyncio.run(continue_without_root(sys.argv[2]))
    else:
        run_scenarios(*sys.argv[1:])
