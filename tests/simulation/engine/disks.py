"""In-memory directories for simulated disks, which their creator removes."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from unittest import mock

from rlog.storage import wal

MEMORY = "/dev/shm" if os.path.isdir("/dev/shm") else tempfile.gettempdir()
_shelves = [MEMORY]  # the last one is in use


@contextmanager
def make_disks() -> Iterator[str]:
    """Return a directory for the disks of one seed, which goes with it.

    Stores note little there: so there is no room for more as often as it matters.
    """
    prefix = f"quorate-simulation-{os.getpid()}-"
    directory = tempfile.mkdtemp(prefix=prefix, dir=_shelves[-1])
    try:
        with mock.patch.object(wal, "AREA_BYTES", wal.PAGE_BYTES):
            yield directory
    finally:
        shutil.rmtree(directory, ignore_errors=True)


@contextmanager
def shelve_disks() -> Iterator[None]:
    """Have the disks of many seeds in one directory, which goes though their processes died."""
    with make_disks() as shelf:
        _shelves.append(shelf)
        try:
            yield
        finally:
            _shelves.pop()
