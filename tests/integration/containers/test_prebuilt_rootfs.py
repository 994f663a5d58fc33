"""Roots that are ready before there is a container, on a machine that mounts and unmounts."""

import asyncio
import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from agent.containerizer.linux.mounts import mount, unmount
from agent.containerizer.linux.prebuilt_rootfs import SETTLE_MS
from agent.containerizer.linux.processes import find_descendants, kill_all
from agent.containerizer.runtime_dir import is_claimed
from agent.containerizer.supervisor.pool import IDLE_MAX
from tests.faults.harness.cluster import until
from tests.faults.harness.disks import is_in_use, make_disk
from tests.support.containers import Containers, needs_root, run_containers
from tests.support.netns import with_own_mounts

pytestmark = needs_root


def find_ready(containers: Containers) -> dict[int, list[str]]:
    """Return the processes that hold mounts which nobody else does, and these: roots."""
    held: dict[int, set[str]] = {}
    for pid in find_descendants(containers.containerizer.launcher_pid):
        try:
            links = [
                os.readlink(f"/proc/{pid}/fd/{name}") for name in os.listdir(f"/proc/{pid}/fd")
            ]
        except OSError:  # it ended
            continue
        held[pid] = {link for link in links if link.startswith("mnt:")}
    everybody = [link for links in held.values() for link in links]
    roots = {pid: [x for x in links if everybody.count(x) == 1] for pid, links in held.items()}
    return {pid: links for pid, links in roots.items() if links}


def test_container_sees_what_was_mounted_after_its_root_was_ready(tmp_path: Path) -> None:
    async def body(containers: Containers) -> None:
        await until(lambda: len(find_ready(containers)) == IDLE_MAX, "roots are ready")
        mount("tmpfs", "/mnt", "tmpfs", 0)
        Path("/mnt/new").touch()
        await containers.launch("c", "ls", "/mnt")
        await containers.end_of("c")
        assert containers.output("c") == "new\n"

    with_own_mounts(lambda: run_containers(tmp_path, "native", body))


def test_container_sees_what_was_mounted_while_its_order_came(tmp_path: Path) -> None:
    async def body(containers: Containers) -> None:
        await until(lambda: len(find_ready(containers)) == IDLE_MAX, "roots are ready")
        waiting = [*find_ready(containers)]
        kill_all(waiting, signal.SIGSTOP)
        mount("tmpfs", "/mnt", "tmpfs", 0)
        Path("/mnt/new").touch()
        launch = asyncio.ensure_future(containers.launch("c", "ls", "/mnt"))
        await until(lambda: is_claimed(f"{tmp_path}/containers/c"), "the order is on its way")
        kill_all(waiting, signal.SIGCONT)
        await launch
        await containers.end_of("c")
        assert containers.output("c") == "new\n"

    with_own_mounts(lambda: run_containers(tmp_path, "native", body))


def test_root_stays_ready_when_something_was_mounted_for_a_moment(tmp_path: Path) -> None:
    """As runc does with itself for each of its containers."""

    async def body(containers: Containers) -> None:
        await until(lambda: len(find_ready(containers)) == IDLE_MAX, "roots are ready")
        ready = find_ready(containers)
        kill_all([*ready], signal.SIGSTOP)
        mount("tmpfs", "/mnt", "tmpfs", 0)
        unmount("/mnt", 0)
        kill_all([*ready], signal.SIGCONT)
        await asyncio.sleep(4 * SETTLE_MS / 1000)
        assert find_ready(containers) == ready

    with_own_mounts(lambda: run_containers(tmp_path, "native", body))


@pytest.mark.skipif(shutil.which("mkfs.ext4") is None, reason="needs mkfs.ext4")
def test_no_root_that_is_ready_keeps_an_unmounted_disk(tmp_path: Path) -> None:
    disk = tmp_path / "disk"

    async def body(containers: Containers) -> None:
        await until(lambda: len(find_ready(containers)) == IDLE_MAX, "roots are ready")
        assert is_in_use(disk)
        unmount("/mnt", 0)
        await until(lambda: not is_in_use(disk), "its file is let go")

    def run() -> None:
        make_disk(disk)
        command = ["mount", "-o", "loop", str(disk), "/mnt"]
        if subprocess.run(command, check=False).returncode:
            pytest.skip("files cannot be mounted here")
        run_containers(tmp_path, "native", body)

    with_own_mounts(run)
