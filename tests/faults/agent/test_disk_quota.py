"""Project quotas hold sandboxes and volumes, on a machine that has them."""

import fcntl
import os
import shutil
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.disk.fs_quota import choose_quota
from tests.faults.harness.disks import DISK_BYTES
from tests.faults.harness.uml import KERNEL, ROOT, booted

MIB = 1 << 20
MKFS_BTRFS = ROOT / ".venv/debian/sbin/mkfs.btrfs"  # of Debian's package; the Makefile fetches it
MKFS_XFS = MKFS_BTRFS.with_name("mkfs.xfs")
LIBRARIES = ROOT / ".venv/debian/usr/lib" / f"{os.uname().machine}-linux-gnu"
BTRFS_BYTES, XFS_BYTES = 128 * MIB, 320 * MIB  # they make none that are much smaller
REFUSALS = {"ext4": "Disk quota exceeded", "xfs": "No space left on device"}
QUOTA_CONTROL, ENABLE = 0xC0109428, 1


@pytest.fixture
def btrfs(tmp_path: Path) -> Iterator[Path]:
    """A mounted btrfs without quotas yet."""
    if os.geteuid() != 0 or not MKFS_BTRFS.exists():
        pytest.skip(f"needs root and {MKFS_BTRFS} (Debian package btrfs-progs)")
    disk, place = tmp_path / "disk", tmp_path / "place"
    with disk.open("wb") as file:
        file.truncate(BTRFS_BYTES)
    place.mkdir()
    subprocess.run([str(MKFS_BTRFS), "-q", str(disk)], check=True, capture_output=True)
    mounted = subprocess.run(["mount", "-o", "loop", str(disk), str(place)], check=False)
    if mounted.returncode:
        pytest.skip("this kernel mounts no btrfs")
    yield place
    subprocess.run(["umount", str(place)], check=True)


def test_btrfs_holds_directories_once_its_quotas_are_on(btrfs: Path) -> None:
    fence, reason = choose_quota(str(btrfs))
    assert fence is None
    assert "btrfs-quota: " in reason
    handle = os.open(btrfs, os.O_RDONLY)
    fcntl.ioctl(handle, QUOTA_CONTROL, struct.pack("2Q", ENABLE, 0))
    os.close(handle)
    fence, _ = choose_quota(str(btrfs))
    assert fence is not None
    sandbox = btrfs / "sandbox"
    fence.make(str(sandbox))
    fence.limit(str(sandbox), 7, 2 * MIB)
    with pytest.raises(OSError, match="quota"), (sandbox / "file").open("wb", buffering=0) as file:
        for _ in range(64):
            file.write(os.urandom(MIB // 8))
    assert 0 < fence.used(str(sandbox), 7) <= 2 * MIB
    shutil.rmtree(sandbox)
    assert os.listdir(btrfs) == []


@pytest.mark.skipif(not KERNEL.exists(), reason="`make test` fetches the kernel of the guests")
@pytest.mark.skipif(os.geteuid() != 0, reason="the guest's files are read as root")
@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_kernel_holds_sandboxes_with_their_roots_and_volumes(tmp_path: Path, kind: str) -> None:
    disk = tmp_path / "disk"
    make_disk(disk, kind)
    command = [".venv/bin/python", "-m", "tests.faults.programs.disk_quota_guest", kind]
    with booted(tmp_path, [disk], command) as lines:
        said = list(lines)
    print(*said, sep="\n")
    assert "found disk:project-quota" in said
    for name, size_bytes in (("sandbox", MIB), ("volume", 2 * MIB), ("resized", 5 * MIB)):
        (line,) = [line for line in said if line.startswith(f"{name} ")]
        _, written, *words = line.split(maxsplit=2)
        assert 0.9 * size_bytes < int(written) <= size_bytes, line
        assert REFUSALS[kind] in words[0]
    (line,) = [line for line in said if line.startswith("files ")]
    assert 900 < int(line.split()[1]) <= 1000, line  # the disk has more than ten times as many
    assert REFUSALS[kind] in line


def make_disk(path: Path, kind: str) -> None:
    """Make a file system that can have project quotas."""
    if kind == "xfs" and not MKFS_XFS.exists():
        pytest.skip(f"needs {MKFS_XFS} (Debian package xfsprogs)")
    with path.open("wb") as file:
        file.truncate(DISK_BYTES if kind == "ext4" else XFS_BYTES)
    features = ["-O", "quota,project", "-E", "quotatype=prjquota"]
    command = ["mkfs.ext4", *features] if kind == "ext4" else [str(MKFS_XFS)]
    environment = {**os.environ, "LD_LIBRARY_PATH": str(LIBRARIES)}
    subprocess.run([*command, "-q", str(path)], check=True, env=environment)
