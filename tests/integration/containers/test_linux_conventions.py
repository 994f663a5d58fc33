"""A container looks like a normal Linux system: cgroups, /tmp, signals and 32-bit programs."""

import os
import re
import shutil
import signal
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from agent.containerizer.interface import ContainerSpec, Exited
from tests.support.containers import Containers, needs_root, run_containers
from tests.support.rootfs import make_root

pytestmark = needs_root
each_isolating_backend = pytest.mark.parametrize("backend", ["native", "runc", "crun"])

# The server takes a moment to stop, and runs in a session of its own behind a shell.
SERVER = """
trap 'echo stopping; until [ -e go ]; do sleep 0.01; done; echo saved; exit' TERM
echo up
while :; do sleep 0.01; done
"""
# It exits with the errno of one i386 system call, or with 0.
CALL_32 = """
void _start(void) {
    static const int socket_arguments[] = {40, 1, 0};
    int result;
    __asm__ volatile("int $0x80" : "=a"(result) : "a"(NUMBER), "b"(FIRST), "c"(SECOND), "d"(0));
    __asm__ volatile("int $0x80" : : "a"(1), "b"(result < 0 ? -result : 0));
}
"""
CALLS_32 = {  # The number, two arguments and the expected errno.
    "getpid": (20, 0, 0, 0),
    "inet_socket": (359, 2, 1, 0),
    "vsock_socket": (359, 40, 1, 1),
    "socketcall": (102, 1, "socket_arguments", 1),
    "unshare": (310, 0, 0, 1),
    "keyctl": (288, 0, 0, 1),
    "io_uring_setup": (425, 0, 0, 1),
}


def with_changes(containers: Containers, spec: ContainerSpec) -> ContainerSpec:
    changes = Path(containers.work_dir, "roots", spec.container)
    changes.mkdir(parents=True)
    return replace(spec, changes=str(changes))


async def run_script(containers: Containers, name: str, script: str, **fields) -> Exited:
    spec = with_changes(containers, containers.spec(name, "/bin/sh", "-ec", script))
    await containers.launch_spec(replace(spec, **fields))
    return await containers.end_of(name)


async def output_of(containers: Containers, name: str, script: str, **fields) -> str:
    exited = await run_script(containers, name, script, **fields)
    assert (exited.exit_code, exited.signal) == (0, 0), containers.output(name, "stderr")
    return containers.output(name)


@each_isolating_backend
def test_mountinfo_lists_only_the_cgroups_of_the_container(tmp_path: Path, backend: str) -> None:
    root = make_root(tmp_path / "root")

    async def body(containers: Containers) -> None:
        for name, layers in (("host", ()), ("image", (str(root),))):
            text = await output_of(containers, name, "cat /proc/self/mountinfo", layers=layers)
            mounts = [line.split() for line in text.splitlines() if " - cgroup" in line]
            assert {fields[3] for fields in mounts} == {"/"}
            points = [fields[4] for fields in mounts]
            assert len(points) == len(set(points))
            if os.path.isdir("/sys/fs/cgroup/cpuset"):
                assert "/sys/fs/cgroup/cpuset" in points  # The JVM requires it.

    run_containers(tmp_path, backend, body)


@pytest.mark.skipif(not shutil.which("java", path=os.defpath), reason="needs java")
def test_jvm_sizes_itself_by_the_limits(tmp_path: Path) -> None:
    async def body(containers: Containers) -> None:
        script = "java -XX:+PrintFlagsFinal -XshowSettings:system -version 2>&1"
        text = await output_of(containers, "c", script, memory_bytes=256 << 20)
        assert int(re.search(r" MaxHeapSize +:?= (\d+)", text)[1]) <= 128 << 20
        assert "Effective CPU Count: 1" in text
        assert "Memory Limit: 256.00M" in text

    run_containers(tmp_path, "native", body)


@each_isolating_backend
def test_tmp_is_on_disk_and_does_not_count_as_memory(tmp_path: Path, backend: str) -> None:
    async def body(containers: Containers) -> None:
        script = """
            dd if=/dev/zero of=/tmp/big bs=1M count=48 oflag=dsync 2>/dev/null
            touch /var/tmp/other /var/lock/mine
            stat -c '%a %u' /tmp /var/tmp
        """
        assert await output_of(containers, "c", script, memory_bytes=32 << 20) == "1777 0\n" * 2
        assert (tmp_path / "roots/c/tmp/big").stat().st_size == 48 << 20
        assert (tmp_path / "roots/c/var-tmp/other").exists()
        script = "touch /tmp/a /var/tmp/b /var/lock/c; test ! -e /tmp/big"
        await output_of(containers, "unprivileged", script, user="nobody")

    run_containers(tmp_path, backend, body)


@each_isolating_backend
def test_image_keeps_its_temporary_files(tmp_path: Path, backend: str) -> None:
    bare, filled = make_root(tmp_path / "bare"), tmp_path / "filled"
    for path in ("tmp/app", "var/tmp", "run/app"):
        (filled / path).mkdir(parents=True)
        (filled / path / "file").write_text(f"{path}\n")
    writing = "touch /tmp/new /var/tmp/new /var/lock/new"

    async def body(containers: Containers) -> None:
        await output_of(containers, "bare", writing, layers=(str(bare),), user="web")
        script = f"{writing}; cat /tmp/app/file /var/tmp/file /run/app/file"
        text = await output_of(containers, "c", script, layers=(str(filled), str(bare)), user="web")
        assert text == "tmp/app\nvar/tmp\nrun/app\n"
        assert (tmp_path / "roots/c/upper/tmp/new").exists()

    run_containers(tmp_path, backend, body)


@pytest.mark.parametrize("backend", ["native", "process", "crun"])
def test_every_process_gets_the_signal_and_the_grace_period(tmp_path: Path, backend: str) -> None:
    async def body(containers: Containers) -> None:
        for name in ("patient", "impatient"):
            await containers.launch(name, "sh", "-c", 'setsid sh -c "$0" & wait', SERVER)
            await containers.wait_for_output(name, "up")
            await containers.containerizer.kill(name, grace_s=3600)
            await containers.wait_for_output(name, "stopping")
        await containers.replace()  # The grace period outlasts the agent.
        for name in ("patient", "impatient"):
            await containers.containerizer.adopt(name)
        await containers.containerizer.kill("impatient", grace_s=0.01, signal=0)
        assert (await containers.end_of("impatient")).signal == signal.SIGTERM
        (tmp_path / "sandboxes/patient/go").touch()
        assert (await containers.end_of("patient")).signal == signal.SIGTERM
        assert containers.output("patient") == "up\nstopping\nsaved\n"
        assert containers.output("impatient") == "up\nstopping\n"

    run_containers(tmp_path, backend, body)


def test_oom_kill_of_a_child_is_reported_with_the_exit_code(tmp_path: Path) -> None:
    async def body(containers: Containers) -> None:
        for code in (0, 3):
            script = f"dd if=/dev/zero of=/dev/null bs=200M count=1 || exit {code}"
            exited = await run_script(containers, f"c{code}", script, memory_bytes=48 << 20)
            assert (exited.exit_code, exited.usage.oom_kills) == (code, 1)
            assert exited.message == (
                f"exited with code {code}; "
                "the kernel killed a child process: out of memory at 48 MiB"
            )

    run_containers(tmp_path, "native", body)


@pytest.fixture(scope="module")
def programs_32(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with an i386 program for each of CALLS_32."""
    if os.uname().machine != "x86_64" or not shutil.which("gcc"):
        pytest.skip("needs gcc on x86_64")
    directory = tmp_path_factory.mktemp("i386")
    for name, (number, first, second, _) in CALLS_32.items():
        macros = (f"-DNUMBER={number}", f"-DFIRST={first}", f"-DSECOND={second}")
        options = ("-m32", "-nostdlib", "-static", "-fno-pic", "-xc", "-", "-o", directory / name)
        subprocess.run(["gcc", *macros, *options], input=CALL_32, text=True, check=True)
    if subprocess.run(["sh", "-c", directory / "getpid"], check=False).returncode:
        pytest.skip("this kernel runs no i386 programs")
    return directory


@each_isolating_backend
def test_32_bit_programs_run_under_the_same_filter(
    tmp_path: Path, programs_32: Path, backend: str
) -> None:
    async def body(containers: Containers) -> None:
        shutil.copytree(programs_32, tmp_path / "sandboxes/c")
        script = f"for p in {' '.join(CALLS_32)}; do ./$p && echo $p 0 || echo $p $?; done"
        expected = [f"{name} {call[3]}" for name, call in CALLS_32.items()]
        assert (await output_of(containers, "c", script)).splitlines() == expected

    run_containers(tmp_path, backend, body)
