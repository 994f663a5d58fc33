"""Containers that write without end: the disk has room, whoever looks after them."""

import asyncio
import contextlib
import os
import signal
from dataclasses import replace
from pathlib import Path

import pytest

from agent.containerizer.linux.processes import find_descendants
from agent.containerizer.runtime_dir import read_pid
from agent.containerizer.supervisor.log_forwarder import PROCESS_NAME
from agent.containerizer.supervisor.log_trim import BLOCK_BYTES
from tests.support.containers import (
    END_S_MAX,
    Containers,
    needs_root,
    python,
    run_containers,
    wait_for_end,
)
from tests.support.runtimes import NAMES

MIB = 1 << 20
everywhere = pytest.mark.parametrize(
    "backend", ["process", *(pytest.param(name, marks=needs_root) for name in ("native", *NAMES))]
)


def test_output_is_trimmed_without_an_agent_and_at_the_end(tmp_path: Path) -> None:
    async def body(containers: Containers) -> None:
        flood = "while [ ! -e stop ]; do head -c 3000000 /dev/zero; sleep 0.02; done"
        spec = replace(containers.spec("c", "/bin/sh", "-c", flood), output_bytes_max=MIB)
        await containers.launch_spec(spec)
        output = Path(spec.sandbox, "stdout")
        await containers.containerizer.stop()
        deadline_s = asyncio.get_running_loop().time() + END_S_MAX
        while (found := output.stat()).st_blocks * BLOCK_BYTES >= found.st_size - 4 * MIB:
            assert asyncio.get_running_loop().time() < deadline_s
            await asyncio.sleep(0.01)
        await containers.replace()
        await containers.containerizer.adopt("c")
        Path(spec.sandbox, "stop").touch()
        assert (await containers.end_of("c")).exit_code == 0
        assert output.stat().st_blocks * BLOCK_BYTES <= MIB

    run_containers(tmp_path, "process", body)


@everywhere
def test_output_of_a_task_that_ended_without_anybody_is_trimmed(
    tmp_path: Path, backend: str
) -> None:
    async def body(containers: Containers) -> None:
        flood = "while [ ! -e go ]; do sleep 0.01; done; head -c 30000000 /dev/zero"
        spec = replace(containers.spec("c", "/bin/sh", "-c", flood), output_bytes_max=MIB)
        await containers.launch_spec(spec)
        record = read_pid(f"{tmp_path}/containers/c")
        assert record is not None
        await containers.containerizer.stop()
        os.kill(containers.containerizer.launcher_pid, signal.SIGKILL)
        Path(spec.sandbox, "go").touch()
        await wait_for_end(record.supervisor)
        await containers.replace()
        await containers.containerizer.adopt("c")
        found = Path(spec.sandbox, "stdout").stat()
        assert (found.st_size, found.st_blocks * BLOCK_BYTES <= MIB) == (30_000_000, True)

    run_containers(tmp_path, backend, body)


@everywhere
def test_output_opened_again_loses_nothing(tmp_path: Path, backend: str) -> None:
    script = "echo a; echo b > /dev/stdout; echo c >> /dev/stdout; echo d > /dev/stderr"

    async def body(containers: Containers) -> None:
        await containers.launch("c", "/bin/sh", "-c", f"{script}; echo e; echo f >&2")
        assert (await containers.end_of("c")).exit_code == 0
        assert containers.output("c") == "a\nb\nc\ne\n"
        assert containers.output("c", "stderr") == "d\nf\n"

    run_containers(tmp_path, backend, body)


@needs_root
@pytest.mark.parametrize("backend", ["native", *NAMES])
def test_output_can_be_opened_again_by_another_user_inside(tmp_path: Path, backend: str) -> None:
    code = "import os; os.setuid(1); os.execl('/bin/sh', 'sh', '-c', 'echo said > /dev/stdout')"

    async def body(containers: Containers) -> None:
        await containers.launch("c", *python(code))
        assert (await containers.end_of("c")).exit_code == 0
        assert containers.output("c") == "said\n"

    run_containers(tmp_path, backend, body)


@everywhere
def test_output_is_whole_when_the_end_is_told(tmp_path: Path, backend: str) -> None:
    """Also of who leaves somebody behind that has it open."""
    script = "sleep 1000 & i=0; while [ $i -lt 100000 ]; do echo $i; i=$((i+1)); done"

    async def body(containers: Containers) -> None:
        await containers.launch("c", "/bin/sh", "-c", script)
        await containers.end_of("c")
        assert containers.output("c").split() == [str(number) for number in range(100000)]

    run_containers(tmp_path, backend, body)


@everywhere
def test_output_goes_on_without_a_supervisor(tmp_path: Path, backend: str) -> None:
    script = "while [ ! -e go ]; do sleep 0.01; done; head -c 1000000 /dev/zero; echo over"

    async def body(containers: Containers) -> None:
        await containers.launch("c", "/bin/sh", "-c", f"echo begun; {script}; exec sleep 1000")
        await containers.wait_for_output("c", "begun")
        record = read_pid(f"{tmp_path}/containers/c")
        assert record
        os.kill(record.supervisor, signal.SIGKILL)
        await wait_for_end(record.supervisor)
        Path(tmp_path, "sandboxes/c/go").touch()
        await containers.wait_for_output("c", "over")

    run_containers(tmp_path, backend, body)


@everywhere
def test_killed_forwarder_is_replaced_and_no_output_is_lost(tmp_path: Path, backend: str) -> None:
    script = "echo first; while [ ! -e go ]; do sleep 0.01; done; echo second; exec sleep 1000"

    async def body(containers: Containers) -> None:
        await containers.launch("c", "/bin/sh", "-c", script)
        await containers.wait_for_output("c", "first")
        record = read_pid(f"{tmp_path}/containers/c")
        assert record
        (killed,) = find_forwarders(record.supervisor)
        os.kill(killed, signal.SIGKILL)
        await wait_for_end(killed)
        Path(tmp_path, "sandboxes/c/go").touch()
        await containers.wait_for_output("c", "second")
        assert len(find_forwarders(record.supervisor)) == 1
        await containers.containerizer.kill("c", grace_s=0)
        assert (await containers.end_of("c")).signal == signal.SIGKILL
        assert containers.output("c") == "first\nsecond\n"

    run_containers(tmp_path, backend, body)


@needs_root
def test_forwarder_is_charged_to_the_cgroups_of_its_task(tmp_path: Path) -> None:
    async def body(containers: Containers) -> None:
        started = await containers.launch("c", "/bin/sh", "-c", "echo first; exec sleep 1000")
        await containers.wait_for_output("c", "first")
        record = read_pid(f"{tmp_path}/containers/c")
        assert record
        (forwarder,) = find_forwarders(record.supervisor)
        assert read_cgroups(forwarder) == read_cgroups(started.pid)

    run_containers(tmp_path, "native", body)


def read_cgroups(pid: int) -> list[str]:
    """Return the cgroups of a process, except that of the v1 pids controller."""
    lines = Path(f"/proc/{pid}/cgroup").read_text().splitlines()
    return [line for line in lines if ":pids:" not in line]


def find_forwarders(supervisor: int) -> list[int]:
    found = []
    for pid in find_descendants(supervisor):
        with contextlib.suppress(OSError):  # The process has just exited.
            if Path(f"/proc/{pid}/comm").read_text().strip() == PROCESS_NAME:
                found.append(pid)
    return found
