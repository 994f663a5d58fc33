"""Real containers for tests: launched in a directory of their own, and nothing left behind."""

import asyncio
import contextlib
import os
import shutil
import signal
import sys
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from types import TracebackType
from typing import Self

import pytest

from agent.containerizer.host_features import name_tree
from agent.containerizer.interface import ContainerSpec, Exited, LaunchFailed, Started
from agent.containerizer.linux.processes import read_stat
from agent.containerizer.native import NativeContainerizer
from agent.containerizer.oci.containerizer import OciContainerizer
from protocol.model.capabilities import CAPABILITIES
from quorate.cli.dev.processes import remove_cgroups
from tests.support.runtimes import find_runtime

END_S_MAX = 120.0
# Of the system, which every user may run; containers do not see the one of a virtual environment.
PYTHON = shutil.which("python3", path="/usr/bin:/usr/local/bin") or sys.executable
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="namespaces and cgroups need root")
each_backend = pytest.mark.parametrize(
    "backend", [pytest.param("native", marks=needs_root), "process"]
)
STUBBORN = """
import os, signal, sys, time
for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
    signal.signal(number, signal.SIG_IGN)
for way in range(3):
    if os.fork() == 0:
        os.setsid()
        if os.fork() == 0:
            os.setsid()
            with open(f"child-{way}", "w") as file:
                file.write(" ")
            time.sleep(3600)
        os._exit(0)
    os.wait()
while sum(name.startswith("child-") for name in os.listdir(".")) < 3:
    time.sleep(0.01)
print("ready", flush=True)
time.sleep(3600)
"""

TRY_PORTS = """
import os, socket
families = [socket.AF_INET, socket.AF_INET6][:1 + os.path.exists("/proc/net/if_inet6")]
for port in (0, 80, 30999, 31000, 31001, 31002, 31005):
    for family in families:
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            with socket.socket(family, kind) as link:
                try:
                    link.bind(("", port))
                except PermissionError:
                    continue
                print(port, end=" ")
"""


def make_containerizer(work_dir: str, backend: str) -> NativeContainerizer:
    """Return the containerizer for "native", "process", or a runtime by its name."""
    if backend in ("native", "process"):
        return NativeContainerizer(work_dir, time.time_ns, backend)
    return OciContainerizer(work_dir, time.time_ns, find_runtime(backend))


class Containers:
    """A started containerizer that remembers exits, and ends and destroys everything at the end."""

    def __init__(self, work_dir: str, backend: str = "native") -> None:
        self.work_dir = work_dir
        self.backend = backend
        self.ends: dict[str, asyncio.Future[Exited]] = {}
        self._take(make_containerizer(work_dir, backend))

    def _take(self, containerizer: NativeContainerizer) -> None:
        containerizer.on_exit = lambda container, exited: self._end(container).set_result(exited)
        self.containerizer = containerizer

    async def __aenter__(self) -> Self:
        await self.containerizer.start()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        at: TracebackType | None,
    ) -> None:
        await self.containerizer.start()  # a test may have stopped it
        directory = Path(self.work_dir, "containers")
        for name in [path.name for path in directory.iterdir() if not path.name.startswith(".")]:
            await self.containerizer.destroy(name)
        await self.containerizer.stop()
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.containerizer.launcher_pid, signal.SIGTERM)

    async def replace(self, successor: NativeContainerizer | None = None) -> None:
        """Drop the agent's side as a crash does, and start another."""
        await self.containerizer.stop()
        self._take(successor or make_containerizer(self.work_dir, self.backend))
        await self.containerizer.start()

    def spec(self, container: str, *argv: str) -> ContainerSpec:
        """Return a spec with plain limits and a sandbox made for it."""
        sandbox = Path(self.work_dir, "sandboxes", container)
        sandbox.mkdir(parents=True, exist_ok=True)
        return ContainerSpec(
            container=container,
            argv=argv,
            environment=(("PATH", os.defpath),),
            sandbox=str(sandbox),
            directory=f"{self.work_dir}/containers/{container}",
            cpus_milli=1000,
            memory_bytes=128 << 20,
            pids_max=64,
            user="",
            hostname="",
        )

    async def launch(self, container: str, *argv: str) -> Started:
        """Launch with plain limits; must start."""
        return await self.launch_spec(self.spec(container, *argv))

    async def launch_spec(self, spec: ContainerSpec) -> Started:
        started = await self.containerizer.launch(spec)
        assert not isinstance(started, LaunchFailed), started
        return started

    async def end_of(self, container: str) -> Exited:
        """Return how a container ended, once it has."""
        return await asyncio.wait_for(asyncio.shield(self._end(container)), END_S_MAX)

    def output(self, container: str, name: str = "stdout") -> str:
        return Path(self.work_dir, "sandboxes", container, name).read_text()

    async def wait_for_output(self, container: str, text: str) -> None:
        """Return once a container has written `text`."""
        deadline = asyncio.get_running_loop().time() + END_S_MAX
        while text not in self.output(container):
            assert asyncio.get_running_loop().time() < deadline, self.output(container)
            await asyncio.sleep(0.005)

    def _end(self, container: str) -> asyncio.Future[Exited]:
        return self.ends.setdefault(container, asyncio.get_running_loop().create_future())


Body = Callable[[Containers], Awaitable[None]]


def python(code: str) -> tuple[str, ...]:
    """Return the command that runs some Python."""
    return (PYTHON, "-S", "-c", code)


async def wait_for_end(pid: int) -> None:
    """Return once a process is over, reaped or not."""
    deadline = asyncio.get_running_loop().time() + END_S_MAX
    while read_stat(pid)[:1] not in ([], ["Z"]):
        assert asyncio.get_running_loop().time() < deadline, pid
        await asyncio.sleep(0.005)


def run_containers(work_dir: Path, backend: str, body: Body) -> None:
    """Run a test's body, and see that no process, control group or descriptor outlives it."""

    async def main() -> None:
        async with Containers(str(work_dir), backend) as containers:
            await body(containers)

    before = set(os.listdir("/proc/self/fd"))
    asyncio.run(main())
    deadline = time.monotonic() + END_S_MAX  # the launcher was only just told to end
    while (left := find_processes(str(work_dir))) and time.monotonic() < deadline:
        time.sleep(0.01)
    assert left == [], left
    assert find_groups(work_dir) == set()
    remove_cgroups(work_dir)  # the one that the launcher was in, which it did not end by itself
    assert set(os.listdir("/proc/self/fd")) <= before


def held_capabilities() -> tuple[str, ...]:
    """Return what root may do here; a machine may be inside another one that holds some back."""
    status = Path("/proc/self/status").read_text()
    held = int(status.partition("CapEff:")[2].split()[0], 16)
    return tuple(name for number, name in enumerate(CAPABILITIES) if held >> number & 1)


def read_oom_score(pid: int) -> int:
    """Return how early the kernel ends a process when memory is short."""
    return int(Path(f"/proc/{pid}/oom_score_adj").read_text())


def find_groups(work_dir: Path) -> set[str]:
    """Return the groups of the containers of one work directory."""
    paths = Path("/sys/fs/cgroup").glob(f"*/quorate/{name_tree(str(work_dir))}/*")
    return {str(path) for path in paths if path.is_dir()}


def find_processes(work_dir: str) -> list[str]:
    """Return the processes that were started for, or are in containers of, a work directory."""
    group = f"/quorate/{name_tree(work_dir)}/"
    found = []
    for name in filter(str.isdigit, os.listdir("/proc")):
        try:
            words = Path(f"/proc/{name}/cmdline").read_bytes().decode(errors="replace")
            place = os.readlink(f"/proc/{name}/cwd")
            is_inside = group in Path(f"/proc/{name}/cgroup").read_text()
        except OSError:
            continue
        if int(name) != os.getpid() and (
            work_dir in words or place.startswith(work_dir) or is_inside
        ):
            found.append(f"{name} {words!r} in {place}")
    return found
