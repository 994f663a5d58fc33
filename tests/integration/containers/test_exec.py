"""Commands that join a running container: with all that it has, and no longer than it."""

import asyncio
import os
import signal
from pathlib import Path

from agent.containerizer.exec_request import ExecRequest
from agent.containerizer.interface import ExecHandle, LaunchFailed
from tests.support.containers import (
    Containers,
    each_backend,
    find_processes,
    needs_root,
    python,
    run_containers,
    wait_for_end,
)

MARK = "visitor-to-be-found"
WAITS = ("/bin/sh", "-c", "exec sleep 3600")
PROBE = """
import os
print(os.getcwd(), os.getpgid(0) == os.getpid(), os.getuid())
print(sorted(os.readlink(f"/proc/self/ns/{name}") for name in os.listdir("/proc/self/ns")))
walls = ("Cap", "NoNew", "Seccomp")
print([line for line in open("/proc/self/status") if line.startswith(walls)])
print(open("/proc/self/cgroup").read(), open("/proc/self/oom_score_adj").read())
"""


async def enter(containers: Containers, *argv: str, has_terminal: bool = False) -> ExecHandle:
    entry = ExecRequest(list(argv), {"TERM": "dumb"}, has_terminal, 40, 100)
    visit = await containers.containerizer.enter("c", entry)
    assert not isinstance(visit, LaunchFailed), visit
    return visit


async def read_until(visit: ExecHandle, text: str) -> str:
    """Return what a command has written once `text` is in it."""
    found = ""
    while text not in found:
        try:
            found += os.read(visit.outputs[1], 65536).decode()
        except BlockingIOError:
            await asyncio.sleep(0.005)
    return found


async def read(visit: ExecHandle, number: int = 1) -> str:
    """Return all that a command writes from now on."""
    found = b""
    while True:
        try:
            content = os.read(visit.outputs[number], 65536)
        except BlockingIOError:
            await asyncio.sleep(0.005)
            continue
        except OSError:  # the terminal was hung up
            content = b""
        if not content:
            return found.decode()
        found += content


@needs_root
def test_visitor_that_becomes_somebody_else_can_open_its_output_again(tmp_path: Path) -> None:
    code = "import os; os.setuid(1); os.execl('/bin/sh', 'sh', '-c', 'echo said > /dev/stdout')"

    async def body(containers: Containers) -> None:
        await containers.launch("c", *WAITS)
        visit = await enter(containers, *python(code))
        assert (await read(visit), await visit.ended) == ("said\n", 0)
        visit.close()

    run_containers(tmp_path, "native", body)


@each_backend
def test_visitor_has_what_the_task_has(tmp_path: Path, backend: str) -> None:
    async def body(containers: Containers) -> None:
        script = Path(containers.spec("c").sandbox, "probe.py")
        script.write_text(PROBE)
        command = ("python3", "-S", str(script))
        await containers.launch("c", "/bin/sh", "-c", f"{' '.join(command)}; echo end; sleep 3600")
        await containers.wait_for_output("c", "end")
        visit = await enter(containers, *command)
        seen = await read(visit)
        assert await visit.ended == 0
        visit.close()
        assert seen == containers.output("c").removesuffix("end\n").replace(" False ", " True ")

    run_containers(tmp_path, backend, body)


@each_backend
def test_visitor_is_given_input_and_gives_its_exit(tmp_path: Path, backend: str) -> None:
    async def body(containers: Containers) -> None:
        await containers.launch("c", *WAITS)
        visit = await enter(containers, "/bin/sh", "-c", "cat; echo bad >&2; exit 7")
        assert visit.input is not None
        os.write(visit.input, b"hello")
        visit.close_input()
        assert await read(visit) == "hello"
        assert await read(visit, 2) == "bad\n"
        assert os.waitstatus_to_exitcode(await visit.ended) == 7
        visit.close()
        failed = await containers.containerizer.enter("c", ExecRequest(["nowhere"], {}))
        assert failed == LaunchFailed("lookup", "nowhere: not found in PATH")

    run_containers(tmp_path, backend, body)


@each_backend
def test_visitor_may_open_its_streams_again(tmp_path: Path, backend: str) -> None:
    async def body(containers: Containers) -> None:
        await containers.launch("c", *WAITS)
        visit = await enter(
            containers, "/bin/sh", "-c", "echo a > /dev/stdout; echo b > /dev/stderr"
        )
        assert (await read(visit), await read(visit, 2)) == ("a\n", "b\n")
        assert await visit.ended == 0
        visit.close()

    run_containers(tmp_path, backend, body)


@each_backend
def test_visitor_hears_signals(tmp_path: Path, backend: str) -> None:
    async def body(containers: Containers) -> None:
        await containers.launch("c", *WAITS)
        script = "trap 'exit 5' INT; echo ready; while :; do sleep 0.01; done"
        visit = await enter(containers, "/bin/sh", "-c", script)
        await read_until(visit, "ready")
        visit.signal(signal.SIGINT)
        assert os.waitstatus_to_exitcode(await visit.ended) == 5
        visit.close()

    run_containers(tmp_path, backend, body)


@each_backend
def test_visitor_has_a_terminal(tmp_path: Path, backend: str) -> None:
    async def body(containers: Containers) -> None:
        await containers.launch("c", *WAITS)
        shell = "stty size; echo $TERM; trap 'echo stopped; exit 3' INT; echo ready; read word"
        visit = await enter(containers, "/bin/sh", "-c", shell, has_terminal=True)
        assert visit.terminal is not None
        assert visit.input == visit.outputs[1] == visit.terminal
        found = await read_until(visit, "ready")
        os.write(visit.terminal, b"\x03")
        found += await read(visit)
        assert found.replace("^C", "").split() == ["40", "100", "dumb", "ready", "stopped"]
        assert os.waitstatus_to_exitcode(await visit.ended) == 3
        visit.close()

    run_containers(tmp_path, backend, body)


@each_backend
def test_visitor_ends_with_its_task_and_with_its_onlooker(tmp_path: Path, backend: str) -> None:
    async def body(containers: Containers) -> None:
        started = await containers.launch("c", *WAITS)
        visits = [
            await enter(containers, "/bin/sh", "-c", f": {MARK}; echo ready; sleep 99")
            for _ in "ab"
        ]
        for visit in visits:
            await read_until(visit, "ready")
        pids = [int(line.split()[0]) for line in find_processes(str(tmp_path)) if MARK in line]
        assert len(pids) == 2
        visits[0].close()
        os.kill(started.pid, signal.SIGKILL)
        await containers.end_of("c")
        for pid in pids:
            await wait_for_end(pid)
        assert await visits[1].ended
        visits[1].close()
        assert isinstance(
            await containers.containerizer.enter("c", ExecRequest(["id"], {})), LaunchFailed
        )

    run_containers(tmp_path, backend, body)
