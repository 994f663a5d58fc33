"""An outage: processes with disks of their own lose their power, all at the same moment.

What the kernel had not written to the disks is lost then; what it had flushed is not. The kernel
itself lives on, so that nothing has to boot: it ends the processes, and shuts the file systems down
where they are, as it does for those who test file systems.
"""

import contextlib
import fcntl
import os
import shlex
import shutil
import struct
import subprocess
import threading
import time
import uuid
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from agent.containerizer.linux.namespaces import CLONE_NEWNET, CLONE_NEWPID, unshare_namespaces
from tests.faults.harness.disks import is_in_use
from tests.support.netns import with_own_mounts

ROOT = Path(__file__).parents[3]
SHUT_DOWN = 0x8004587D  # EXT4_IOC_SHUTDOWN
AT_ONCE = struct.pack("I", 2)  # without what its journal has not written yet
POLL_S = 0.005
INIT = """\
set -e
mount -t proc proc /proc
mount -t tmpfs run /run
mount --bind {boot_id} /proc/sys/kernel/random/boot_id
ip link set lo up
{mounts}
set +e
{command} </dev/null 2>&1
echo "the command ended with status $?"
"""
needs_disks = pytest.mark.skipif(
    os.geteuid() != 0 or shutil.which("mkfs.ext4") is None,
    reason="needs mkfs.ext4, and root to mount what it makes",
)


class Machine:
    """What runs since a boot, and the disks that it writes."""

    def __init__(self, process: subprocess.Popen[str], places: Sequence[Path]) -> None:
        self._process = process
        self._disks = [os.open(place, os.O_RDONLY | os.O_CLOEXEC) for place in places]
        self._lock = threading.Lock()

    def lines(self) -> Iterator[str]:
        """Yield what is said, line by line, to the end; not one that was cut short."""
        assert self._process.stdout is not None
        for line in self._process.stdout:
            if line.endswith("\n"):
                yield line.strip()

    def cut_power(self) -> None:
        """End all that runs, and what is being written, this instant."""
        with self._lock:
            self._process.kill()
            for disk in self._disks:
                fcntl.ioctl(disk, SHUT_DOWN, AT_ONCE)

    def close(self) -> None:
        """Cut its power, and return once nothing is left but what is on the disks."""
        self.cut_power()
        self._process.wait()
        assert self._process.stdout is not None
        self._process.stdout.close()
        for disk in self._disks:
            os.close(disk)


@contextlib.contextmanager
def booted(directory: Path, disks: Sequence[Path], command: Sequence[str]) -> Iterator[Machine]:
    """Run a command as if booted for it, with its disks at /run/disk0, /run/disk1 and so on.

    Alone in its network, without any process of before. For who has mounts of his own: what others
    copy of the machine's would keep a disk in use.
    """
    boot_id = directory / "boot_id"
    boot_id.write_text(f"{uuid.uuid4()}\n")
    with contextlib.ExitStack() as mounted:
        places = [mounted.enter_context(_mounted(disk)) for disk in disks]
        mounts = "\n".join(
            f"mkdir /run/disk{number}; mount --bind {shlex.quote(str(place))} /run/disk{number}"
            for number, place in enumerate(places)
        )
        text = INIT.format(
            boot_id=shlex.quote(str(boot_id)), mounts=mounts, command=shlex.join(command)
        )
        machine = Machine(with_own_mounts(lambda: _start(text)), places)
        mounted.callback(machine.close)
        yield machine


@contextlib.contextmanager
def _mounted(disk: Path) -> Iterator[Path]:
    place = disk.with_suffix(".mounted")
    place.mkdir(exist_ok=True)
    if subprocess.run(["mount", "-o", "loop", str(disk), str(place)], check=False).returncode:
        pytest.skip("files cannot be mounted here")
    try:
        yield place
    finally:
        subprocess.run(["umount", str(place)], check=True)
        while is_in_use(disk):  # who mounts it before that gets the one that was shut down
            time.sleep(POLL_S)


def _start(text: str) -> subprocess.Popen[str]:
    """Start a shell as the first process of its own, with whose end all others end."""
    unshare_namespaces(CLONE_NEWNET | CLONE_NEWPID)
    return subprocess.Popen(
        ["sh", "-c", text],
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        text=True,
        errors="replace",
    )
