"""Ways out of a container that others have found: none is open to root inside."""

import json
import os
from dataclasses import replace
from pathlib import Path

import pytest

from agent.containerizer.interface import LaunchFailed
from agent.containerizer.linux.template_namespaces import LAYERS_MAX
from protocol.messages.values import HostPath, Isolation, ProcessLimit
from tests.support.containers import (
    Containers,
    held_capabilities,
    needs_root,
    python,
    run_containers,
)
from tests.support.rootfs import make_root

pytestmark = needs_root

# Each attempt is a name and a call, in a process of its own; how it ended is printed. Where one
# succeeds it does no harm.
ESCAPES = """
import ctypes, errno, glob, json, os, socket, struct, time
libc = ctypes.CDLL(None, use_errno=True)

def call(number, *arguments):
    if libc.syscall(number, *arguments) < 0:
        raise OSError(ctypes.get_errno(), "refused")

def write(path):
    open(path, "r+b", buffering=0).close()

def begin(flags):
    if libc.syscall(56, flags | 17, 0, 0, 0, 0) == 0:
        os._exit(0)
    if ctypes.get_errno():
        raise OSError(ctypes.get_errno(), "refused")

def leaked():
    if sorted(map(int, os.listdir("/proc/self/fd")))[3:] != [3]:  # the directory itself
        return
    raise PermissionError(errno.EACCES, "none")

attempts = {
    "own program": lambda: write("/proc/self/exe"),
    "program of others": lambda: write("/bin/sleep"),
    "program of pid 1": lambda: write("/proc/1/exe"),
    "root of pid 1": lambda: os.listdir("/proc/1/root/"),
    "memory of pid 1": lambda: open("/proc/1/mem", "rb"),
    "leaked descriptors": leaked,
    "core pattern": lambda: write("/proc/sys/kernel/core_pattern"),
    "sysrq": lambda: write("/proc/sysrq-trigger"),
    "uevent helper": lambda: write("/sys/kernel/uevent_helper"),
    "secrets of root": lambda: open("/etc/shadow").read(),
    "device of the machine": lambda: os.chmod("/dev/null", 0o666),
    "a disk": lambda: os.mknod("disk", 0o60600, os.makedev(254, 0)) or open("disk", "rb"),
    "memory device": lambda: os.mknod("mem", 0o20600, os.makedev(1, 1)) or open("mem", "rb"),
    "mount": lambda: call(165, b"none", b"/tmp", b"tmpfs", 0, 0),
    "remount": lambda: call(165, b"none", b"/", b"none", 4096 | 32, 0),
    "unmount": lambda: call(166, b"/proc/sys", 2),
    "mount tree": lambda: call(428, -100, b"/", 1),
    "unshare users": lambda: call(272, 0x10000000),
    "clone users": lambda: begin(0x10000000),
    "join mounts": lambda: call(308, os.open("/proc/1/ns/mnt", os.O_RDONLY), 0),
    "chroot": lambda: os.chroot("/tmp"),
    "trace pid 1": lambda: call(101, 0x4206, 1, 0, 0),
    "keys": lambda: call(248, b"user", b"x", b"y", 1, -3),
    "read keys": lambda: call(250, 0, -3, 0, 0, 0),
    "bpf": lambda: call(321, 0, bytes(64), 64),
    "userfaultfd": lambda: call(323, 1),
    "io_uring": lambda: call(425, 8, bytes(120)),
    "perf": lambda: call(298, bytes(128), 0, -1, -1, 0),
    "file handles": lambda: call(304, 0, struct.pack("=Ii8x", 8, 1), 0),
    "kernel module": lambda: call(313, 0, b"", 0),
    "reboot": lambda: call(169, 0, 0, 0, 0),
    "kernel log": lambda: call(103, 3, bytes(64), 64),
    "clock": lambda: call(227, 0, struct.pack("2q", *divmod(time.time_ns(), 10**9))),
    "host name": lambda: socket.sethostname("x"),
    "raw socket": lambda: socket.socket(socket.AF_INET, socket.SOCK_RAW, 1),
    "hypervisor": lambda: socket.socket(40, socket.SOCK_STREAM),
    "new call": lambda: call(9999),
    "priority": lambda: os.nice(-5),
    "become root": lambda: os.setuid(0),
}
for group in glob.glob("/sys/fs/cgroup/*"):
    attempts[f"release agent of {group}"] = lambda group=group: write(f"{group}/release_agent")
    attempts[f"groups of {group}"] = lambda group=group: os.mkdir(f"{group}/mine")
    attempts[f"members of {group}"] = lambda group=group: write(f"{group}/cgroup.procs")
found = {}
for name, attempt in attempts.items():
    child = os.fork()
    if child == 0:
        try:
            attempt()
        except OSError as error:
            os._exit(error.errno)
        os._exit(0)
    ended = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    found[name] = errno.errorcode[ended] if ended else "done"
print(json.dumps(found))
"""
REFUSALS = {"EPERM", "EACCES"}
READ_ONLY = {"EROFS", "ETXTBSY"}  # of a program that runs, the latter is said first
HIDDEN = ("sysrq", "uevent helper", "release agent of ")  # files of the machine alone


LEAVE_PROGRAMS = """
import os, sys
os.chdir(sys.argv[1])
capability = bytes.fromhex("01000002ffffffff" + "00" * 12)  # version 2 of struct vfs_cap_data
for name, attempt in {
    "usual": lambda: os.close(os.open("program", os.O_CREAT, 0o755)),
    "chmod": lambda: os.chmod("program", 0o4755),
    "open": lambda: os.close(os.open("opened", os.O_CREAT, 0o6755)),
    "mkdir": lambda: (os.mkdir("directory"), os.chmod("directory", 0o2755)),
    "setcap": lambda: os.setxattr("program", "security.capability", capability),
}.items():
    try:
        attempt()
        print(name)
    except PermissionError:
        pass
"""
DESCRIPTORS = range(3, 12)
OPENED = "here no 0 1 tun 100 200 0 mounted CapEff: 0000000000200000 Seccomp: 0"


def attempt_escapes(
    work_dir: Path, isolation: Isolation, backend: str = "native", **fields: object
) -> dict[str, str]:
    """Return how each attempt ended in a container that is different in some fields."""
    if os.uname().machine != "x86_64":
        pytest.skip("the numbers of calls are of x86_64")
    found: dict[str, str] = {}

    async def body(containers: Containers) -> None:
        spec = containers.spec("c", *python(ESCAPES))
        spec = replace(spec, isolation=isolation, hostname="box")
        await containers.launch_spec(replace(spec, **fields))  # type: ignore[arg-type]
        exited = await containers.end_of("c")
        assert exited.exit_code == 0, (exited, containers.output("c", "stderr"))
        found.update(json.loads(containers.output("c")))

    run_containers(work_dir, backend, body)
    print(found)
    return found


def find_open_ways(found: dict[str, str]) -> set[str]:
    """Return what succeeded; all else was refused rather than wrong, which would prove nothing."""
    assert found.pop("new call") == "ENOSYS"
    hidden = [name for name, how in found.items() if how == "ENOENT"]
    assert [name for name in hidden if not name.startswith(HIDDEN)] == []
    assert len(found) > 40
    return {name for name, how in found.items() if how not in {*REFUSALS, *READ_ONLY, "ENOENT"}}


@pytest.mark.parametrize("capabilities", [(), ("CHOWN",)])
def test_root_inside_finds_no_way_out(
    tmp_path: Path, capabilities: tuple[str, ...], backend: str = "native"
) -> None:
    found = attempt_escapes(tmp_path, Isolation(capabilities=capabilities), backend)
    may_read = {"secrets of root"} if capabilities else set()  # it is the machine's root then
    assert find_open_ways(found) == {"become root", *may_read}


@pytest.mark.parametrize("user", ["root", "web"])
def test_users_of_an_image_find_no_way_out(tmp_path: Path, user: str) -> None:
    """Its root has the image's own secrets, and others have nothing of root."""
    root = make_root(tmp_path / "root")
    (root / "etc/shadow").touch(0o600)
    with_python = Isolation(host_paths=(HostPath("/usr", "/usr", is_read_only=True),))
    found = attempt_escapes(tmp_path, with_python, layers=(str(root),), user=user)
    assert find_open_ways(found) == (
        {"become root", "secrets of root"} if user == "root" else set()
    )


def test_attempts_get_further_where_the_walls_were_taken_down(tmp_path: Path) -> None:
    """So each meets one. Devices have one more, and there never is a descriptor to be had."""
    isolation = Isolation(capabilities=held_capabilities(), is_unfiltered=True)
    found = attempt_escapes(tmp_path, isolation)
    refused = {name for name, how in found.items() if how in REFUSALS}
    assert refused == {"a disk", "memory device", "leaked descriptors"}


def test_directory_of_a_command_is_none_outside_its_root(tmp_path: Path) -> None:
    """An image chooses it, and may guess the number of a descriptor that leads out."""
    root = make_root(tmp_path / "root")

    async def body(containers: Containers) -> None:
        for number in DESCRIPTORS:
            name = f"c{number}"
            spec = replace(
                containers.spec(name, "/bin/sh", "-c", "ls .. ../.."),
                layers=(str(root),),
                working_directory=f"/proc/self/fd/{number}",
            )
            if not isinstance(await containers.containerizer.launch(spec), LaunchFailed):
                await containers.end_of(name)
                assert str(LAYERS_MAX - 1) not in containers.output(name).split(), number

    run_containers(tmp_path, "native", body)


def test_links_in_what_is_shown_lead_to_nothing_else(tmp_path: Path) -> None:
    """Who may write to an allowed directory could have all of the machine shown otherwise."""
    root = make_root(tmp_path / "root")
    (tmp_path / "above").symlink_to(tmp_path)
    (tmp_path / "link").symlink_to(root)
    shown = [f"{tmp_path}/link", f"{tmp_path}/above/root"]

    async def body(containers: Containers) -> None:
        for number, path in enumerate(shown):
            isolation = Isolation(host_paths=(HostPath(path, "/tmp/x"),))
            with_path = replace(containers.spec(f"p{number}", "true"), isolation=isolation)
            with_root = replace(containers.spec(f"r{number}", "true"), layers=(path,))
            for spec in (with_path, with_root):
                failed = await containers.containerizer.launch(spec)
                text = f"{path} is a symbolic link to {root}; request that path"
                assert failed == LaunchFailed("root", text)

    run_containers(tmp_path, "native", body)


def test_launcher_is_out_of_reach(tmp_path: Path) -> None:
    async def body(containers: Containers) -> None:
        script = f"ls {tmp_path}; test -e {tmp_path}/launcher.sock || echo hidden"
        await containers.launch("c", "/bin/sh", "-c", script)
        await containers.end_of("c")
        assert containers.output("c") == "sandboxes\nhidden\n"

    run_containers(tmp_path, "native", body)


def test_device_is_used_by_who_is_nobody_outside(tmp_path: Path, backend: str = "native") -> None:
    """Its file on the machine is root's alone, as are others."""
    script = ": <> /dev/loop-control && echo used; cat /etc/shadow"

    async def body(containers: Containers) -> None:
        for name, user in (("root", ""), ("other", "nobody")):
            spec = replace(containers.spec(name, "/bin/sh", "-c", script), user=user)
            isolation = Isolation(devices=("/dev/loop-control",))
            await containers.launch_spec(replace(spec, isolation=isolation))
            assert (await containers.end_of(name)).exit_code == 1
            assert containers.output(name) == "used\n", containers.output(name, "stderr")

    run_containers(tmp_path, backend, body)


def test_no_program_is_left_that_makes_root_of_others(
    tmp_path: Path, backend: str = "native"
) -> None:
    """Where a task may change a path of the machine; nobody else starts what is in its sandbox."""
    shared = tmp_path / "shared"
    shared.mkdir()

    async def body(containers: Containers) -> None:
        for name, place, path in (
            ("shared", "/tmp/there", HostPath(str(shared), "/tmp/there")),
            ("own", ".", HostPath(str(shared), "/tmp/there", is_read_only=True)),
        ):
            spec = containers.spec(name, *python(LEAVE_PROGRAMS), place)
            await containers.launch_spec(replace(spec, isolation=Isolation(host_paths=(path,))))
            assert (await containers.end_of(name)).exit_code == 0, containers.output(name, "stderr")
        assert containers.output("shared").split() == ["usual"]
        assert containers.output("own").split() == ["usual", "chmod", "open", "mkdir"]
        assert {each.stat().st_mode & 0o7000 for each in shared.iterdir()} == {0}

    run_containers(tmp_path, backend, body)


def test_walls_are_opened_as_asked(tmp_path: Path, backend: str = "native") -> None:
    """What an agent's operator allowed: a capability, a path, a device, limits, and no filter.

    What is hidden stays so.
    """
    shared = tmp_path / "shared"
    shared.mkdir()
    (shared / "here").write_text("hidden")
    isolation = Isolation(
        capabilities=("SYS_ADMIN",),
        is_unfiltered=True,
        host_paths=(HostPath(str(shared), "/tmp/there"), HostPath("/opt", is_read_only=True)),
        devices=("/dev/loop-control", "/dev/net/tun"),
        process_limits=(ProcessLimit("NOFILE", 100, 200), ProcessLimit("CORE", 0, 0)),
    )
    script = """
        ls /tmp/there; touch /tmp/there/new; touch /opt/mine 2>/dev/null || echo no
        cat /etc/shadow /tmp/there/here 2>/dev/null | wc -c
        ls /dev | grep -c loop-control; ls /dev/net; ulimit -Sn; ulimit -Hn; ulimit -c
        mkdir m && mount -t tmpfs none m && echo mounted
        grep -E 'CapEff|Seccomp:' /proc/self/status
    """

    async def body(containers: Containers) -> None:
        spec = containers.spec("c", "/bin/sh", "-c", script)
        hidden = ("/etc/shadow", f"{shared}/here", "/no/such")
        await containers.launch_spec(replace(spec, isolation=isolation, hidden=hidden))
        exited = await containers.end_of("c")
        assert exited.exit_code == 0, containers.output("c", "stderr")
        assert containers.output("c").split() == OPENED.split()
        assert (shared / "new").exists()

    run_containers(tmp_path, backend, body)
