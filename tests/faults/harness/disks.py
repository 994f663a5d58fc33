"""Small file systems: some that fill up, and some in a file."""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

DISK_BYTES = 64 << 20


@contextlib.contextmanager
def small_disk(directory: Path, megabytes: int, files: int = 0) -> Iterator[Path]:
    """Mount a file system of so many megabytes, and files unless any number fits.

    Skips the test without the right to.
    """
    directory.mkdir(parents=True)
    options = f"size={megabytes}m" + (f",nr_inodes={files}" if files else "")
    command = ["mount", "-t", "tmpfs", "-o", options, "tmpfs", str(directory)]
    if os.geteuid() != 0 or subprocess.run(command, capture_output=True, check=False).returncode:
        pytest.skip("needs the right to mount a small file system")
    try:
        yield directory
    finally:
        subprocess.run(["umount", "--lazy", str(directory)], check=True)


def make_disk(path: Path) -> None:
    """Make an empty file system in a file. Raises: CalledProcessError, FileNotFoundError."""
    with path.open("wb") as file:
        file.truncate(DISK_BYTES)
    subprocess.run(["mkfs.ext4", "-q", str(path)], check=True)


def is_in_use(disk: Path) -> bool:
    """Tell whether a file is still a disk for the kernel, mounted or not."""
    for device in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):  # another's, let go of meanwhile
            if device.read_text().strip() == str(disk):
                return True
    return False


def fill(path: Path) -> None:
    """Write until nothing more fits."""
    with path.open("wb", buffering=0) as file:
        for size in (1 << 20, 4096):
            try:
                while True:
                    file.write(bytes(size))
            except OSError:
                continue
