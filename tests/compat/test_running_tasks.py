"""Tasks that each release started keep running through an upgrade, and their exits arrive.

The release is extracted from git and runs in its own process. The native supervisors of release
0.1.0 become a "monitor" program, which writes the exit status into the claim file and not into
exit.json.
"""

import asyncio
import os
import signal
import subprocess
import sys
from pathlib import Path

from agent.containerizer import runtime_dir
from agent.containerizer.interface import Exited, Started
from tests.support.clusters import wait_for
from tests.support.containers import each_backend, run_containers, wait_for_end

TASKS = ("exits-during", "exits-after", "is-killed")
SCRIPT = "echo before; while [ ! -e go ]; do sleep 0.01; done; echo after; echo error >&2; exit 7"

# Runs with the release's modules: launch the tasks, and exit as an agent does for an upgrade.
LAUNCH = """
import asyncio, os, sys, time
from agent.containerizer import native
from agent.containerizer.native import ContainerSpec, Started

assert native.__file__.startswith(os.getcwd())
work_dir, backend, script, *names = sys.argv[1:]

async def main():
    containerizer = native.NativeContainerizer(work_dir, time.time_ns, backend)
    await containerizer.start()
    for name in names:
        sandbox = f"{work_dir}/sandboxes/{name}"
        os.makedirs(sandbox)
        spec = ContainerSpec(
            container=name, argv=("/bin/sh", "-c", script), environment=(), sandbox=sandbox,
            directory=f"{work_dir}/containers/{name}", cpus_milli=1000, memory_bytes=128 << 20,
            pids_max=64, user="", hostname="",
        )
        started = await containerizer.launch(spec)
        assert isinstance(started, Started), started
    print(containerizer.launcher_pid)
    await containerizer.stop()

asyncio.run(main())
"""


@each_backend
def test_tasks_of_the_release_are_adopted_with_output_and_exit_status(
    release, release_source, tmp_path, backend
):
    command = [sys.executable, "-c", LAUNCH, tmp_path, backend, SCRIPT, *TASKS]
    output = subprocess.check_output(command, cwd=release_source, timeout=120)
    old_launcher = int(output.splitlines()[-1])  # The release may print log lines before the pid.
    records = {name: runtime_dir.read_pid(f"{tmp_path}/containers/{name}") for name in TASKS}
    has_monitors = backend == "native" and os.uname().machine in ("x86_64", "aarch64")
    has_monitors &= release.name == "0.1.0"
    if has_monitors:
        names = [Path(f"/proc/{record.supervisor}/comm") for record in records.values()]
        wait_for(lambda: all(name.read_text() == "monitor\n" for name in names), "monitors run")
    (tmp_path / "sandboxes/exits-during/go").touch()
    asyncio.run(wait_for_end(records["exits-during"].supervisor))

    async def body(containers):
        assert containers.containerizer.launcher_pid != old_launcher
        await wait_for_end(old_launcher)
        exits = {"exits-during": await containers.containerizer.adopt("exits-during")}
        for name in ("exits-after", "is-killed"):
            expected = Started(records[name].pid, records[name].start_ticks)
            assert await containers.containerizer.adopt(name) == expected
        (tmp_path / "sandboxes/exits-after/go").touch()
        exits["exits-after"] = await containers.end_of("exits-after")
        for name, exited in exits.items():
            assert isinstance(exited, Exited)
            assert (exited.exit_code, exited.signal, exited.was_lost) == (7, 0, False)
            assert exited.cpu_ns > 0
            assert exited.memory_peak_bytes > 0
            assert containers.output(name) == "before\nafter\n"
            assert containers.output(name, "stderr") == "error\n"
            assert (tmp_path / "containers" / name / runtime_dir.EXIT).exists() != has_monitors

        await containers.wait_for_output("is-killed", "before")
        await containers.containerizer.kill("is-killed", grace_s=0)
        killed = await containers.end_of("is-killed")
        assert (killed.signal, killed.was_lost) == (signal.SIGKILL, False)

        await containers.launch("new", "/bin/true")
        assert (await containers.end_of("new")).exit_code == 0

    run_containers(tmp_path, backend, body)
