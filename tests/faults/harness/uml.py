"""A User Mode Linux virtual machine, for kernel features that the host may lack."""

import contextlib
import os
import random
import shlex
import signal
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import IO

ROOT = Path(__file__).parents[3]
KERNEL = ROOT / ".venv/debian/usr/bin/linux.uml"  # of Debian's package; the Makefile fetches it
MEMORY = "192M"
# Most of a boot would go to terminals and serial lines that nobody opens, and into finding out what
# is fastest for disks that there are none of.
IDLE = ["pty.legacy_count=0", "initcall_blacklist=ssl_init,raid6_select_algo,init_zswap"]
END = "the guest's command ended with status "
INIT = """\
#!/bin/sh
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
mount -t proc proc /proc
mount -t tmpfs run /run
ip link set lo up
{mounts}
cd {directory}
{command} </dev/null 2>&1
echo "{end}$?"
exec sleep 1000
"""


@contextlib.contextmanager
def booted(
    directory: Path, disks: Sequence[Path], command: Sequence[str]
) -> Iterator[Iterator[str]]:
    """Boot a guest that runs a command; yield what it says, line by line, to the command's end.

    It has the host's files, read-only, and its disks at /run/disk0, /run/disk1 and so on.
    """
    init, inside = directory / "init", directory / "uml"
    inside.mkdir(exist_ok=True)
    mounts = "\n".join(
        f"mkdir /run/disk{place} && mount -t ext4 /dev/ubd{chr(ord('a') + place)} /run/disk{place}"
        for place in range(len(disks))
    )
    text = INIT.format(
        mounts=mounts, directory=shlex.quote(str(ROOT)), command=shlex.join(command), end=END
    )
    init.write_text(text)
    init.chmod(0o755)
    hardware = [f"mem={MEMORY}", "con=null", "con0=null,fd:1", f"uml_dir={inside}", *IDLE]
    hardware += [f"ubd{place}={disk}" for place, disk in enumerate(disks)]
    root = ["root=none", "rootfstype=hostfs", "rootflags=/", "ro", "quiet", f"init={init}"]
    process = subprocess.Popen(
        [str(KERNEL), *hardware, *root],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
        errors="replace",
        start_new_session=True,
        env={**os.environ, "TMPDIR": "/dev/shm"},  # where its memory is
    )
    # Its kernel and what runs in it take turns: on one processor, neither has to wake another.
    os.sched_setaffinity(process.pid, {random.choice(sorted(os.sched_getaffinity(0)))})
    assert process.stdout is not None
    try:
        yield _listen(process.stdout)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        process.stdout.close()


def _listen(console: IO[str]) -> Iterator[str]:
    for line in console:
        yield line.strip()
        if line.startswith(END):
            return
