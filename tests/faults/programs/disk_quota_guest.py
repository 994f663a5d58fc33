"""Runs in a virtual machine with project quotas, and checks their detection and enforcement."""

import ctypes
import os
import subprocess
import sys
from pathlib import Path

from agent.disk.enforcer import DiskEnforcer
from agent.paths import Paths
from protocol.messages.values import Volume
from tests.faults.harness.uml import ROOT

DISK = "/run/disk0"
SYS_FINIT_MODULE = 313
MIB = 1 << 20
# What an agent's tasks lack, for whoever has it is held to no quota of ext4.
AS_TASK = "exec setpriv --bounding-set -sys_resource --inh-caps -sys_resource"
LITTER = "n=0; while : > $n; do n=$((n + 1)); done"


def load_modules() -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    for name in ("quota_tree", "quota_v2"):
        (path,) = ROOT.glob(f".venv/debian/usr/lib/uml/modules/*/kernel/fs/quota/{name}.ko")
        with path.open("rb") as file:
            result = libc.syscall(SYS_FINIT_MODULE, file.fileno(), b"", 0)
            assert result == 0, os.strerror(ctypes.get_errno())


def attempt(command: str) -> str:
    """Do as a task would, and return the trouble."""
    ran = subprocess.run(["sh", "-c", f"{AS_TASK} {command}"], capture_output=True, text=True)
    return ran.stderr.splitlines()[0]


def fill(path: str | Path) -> tuple[int, str]:
    """Write 8 MiB into a directory; return how much is there, and the trouble."""
    trouble = attempt(f"dd if=/dev/zero bs=64k count=128 of={path}/more")
    return os.stat(f"{path}/more").st_blocks * 512, trouble


def litter(path: str) -> tuple[int, str]:
    """Make empty files in a directory; return how many are there, and the trouble."""
    trouble = attempt(f"sh -c 'cd {path}; {LITTER}'")
    return len(os.listdir(path)), trouble


def main(kind: str) -> None:
    if kind == "ext4":
        load_modules()
    subprocess.run(["mount", "-t", kind, "-o", "prjquota", "/dev/ubda", DISK], check=True)
    paths = Paths(DISK)
    keeper = DiskEnforcer(paths)
    keeper.open()
    print("found", keeper.name)
    sandbox, root = f"{DISK}/sandbox", f"{DISK}/root"
    for path in (sandbox, root):
        keeper.make_directory(path)
        keeper.limit_sandbox(path, 7, 2 * MIB)
    Path(root, "half").write_bytes(bytes(MIB))
    print("sandbox", *fill(sandbox))
    keeper.make_directory(f"{DISK}/files")
    keeper.limit_sandbox(f"{DISK}/files", 8, 2 * MIB)
    print("files", *litter(f"{DISK}/files"))
    volume = Volume("data", 7, size_bytes=3 * MIB)
    paths.volumes.mkdir()
    directory = paths.volume("data", 7)
    directory.mkdir()
    (directory / "old").write_bytes(bytes(MIB))  # from a time when nothing was limited
    keeper.limit_volume(volume)
    print("volume", *fill(directory))
    keeper.limit_volume(Volume("data", 7, size_bytes=6 * MIB))
    print("resized", *fill(directory))


if __name__ == "__main__":
    main(sys.argv[1])
