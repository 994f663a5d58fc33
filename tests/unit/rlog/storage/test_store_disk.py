"""The journal on a disk that is small, full or failing."""

import errno
import os
from pathlib import Path

import pytest

from protocol.errors import DiskFull, StorageLost
from rlog.storage.lmdb_store import Store
from rlog.storage.tables import Tables
from tests.faults.harness.disks import small_disk
from tests.support.shell import NOBODY
from tests.unit.rlog.storage.harness import fill, open_store, put, write


def test_file_stays_bounded_though_writing_never_ceases(tmp_path: Path) -> None:
    keep, size, content = 100, 10_000, os.urandom(3 << 20)
    store = open_store(tmp_path, map_bytes=1 << 20, tail_max=8)
    retained = keep * size + len(content)
    written, sizes = 0, []
    while written < 20 * retained:
        fill(store, store.last + 1, store.last + 101, size=size)
        written += 100 * size
        write(store)
        store.set_committed(store.last)
        if store.last - store.snapshot.index >= 2 * keep:
            put(store, store.last, content)
            written += len(content)
            write(store)
            store.compact(store.last - keep)
            write(store)
        sizes.append(os.stat(tmp_path / "log" / "data.mdb").st_size)
    print(f"{written >> 20} MiB written, {retained >> 20} MiB retained, {sizes[-1] >> 20} MiB used")
    assert max(sizes) < 4 * retained  # two snapshots, entries up to the next one, freed pages
    assert sizes[-1] == sizes[len(sizes) * 3 // 4], "it grows no more"
    store.close()


@pytest.mark.parametrize("size", [10, 3_000, 100_000])
def test_disk_that_fills_up_is_told_from_one_that_fails(tmp_path: Path, size: int) -> None:
    with small_disk(tmp_path / "small", 3):
        store = open_store(tmp_path / "small")
        with pytest.raises(DiskFull, match=rf"{tmp_path}.*bytes free") as refused:
            while True:
                fill(store, store.last + 1, store.last + 20, size=size)
                write(store)
        print(refused.value)
        held = store.durable
        store.close()
        store = open_store(tmp_path / "small")
        assert store.last >= held  # what the disk had no room for may have been noted before
        assert [e.index for e in store.range(1, held + 1, 1 << 30)] == list(range(1, held + 1))
        with pytest.raises(StorageLost):
            while True:
                fill(store, store.last + 1, store.last + 20, size=size)
                write(store)
        store.close()


@pytest.mark.parametrize(
    ("code", "kind"),
    [
        (errno.ENOSPC, DiskFull),
        (errno.EDQUOT, DiskFull),
        (errno.EIO, StorageLost),
        (errno.EROFS, StorageLost),
    ],
)
def test_failure_of_a_disk_with_room_is_no_full_disk(
    store: Store, code: int, kind: type[StorageLost]
) -> None:
    assert type(store._directory.translate_error(OSError(code, "failed"), code)) is kind


def test_power_cut_during_a_first_start_leaves_nothing_that_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    make = Tables.__init__

    def make_and_lose_power(self: Tables, path: str, map_bytes: int) -> None:
        make(self, path, map_bytes)
        file = self.path
        size = os.stat(file).st_size
        self.env.close()
        os.truncate(file, 0)  # of what was not synced, its name and length may be there alone
        os.truncate(file, size)
        raise RuntimeError("the power fails")

    with monkeypatch.context() as patched, pytest.raises(RuntimeError, match="power"):
        patched.setattr(Tables, "__init__", make_and_lose_power)
        open_store(tmp_path)
    store = open_store(tmp_path)
    fill(store, 1, 3)
    write(store)
    store.close()
    assert "first" not in os.listdir(tmp_path / "log")


def test_log_begins_without_rights_of_root(shelf: Path) -> None:
    """Root may enter any directory, whatever its mode; other users only what they may."""
    home = shelf / "home"
    home.mkdir()
    if os.geteuid() == 0:
        os.chown(home, NOBODY, NOBODY)
    child = os.fork()
    if child == 0:
        code = 1
        try:
            if os.geteuid() == 0:
                os.setresuid(NOBODY, NOBODY, NOBODY)
            open_store(home).close()
            code = 0
        finally:
            os._exit(code)
    assert os.waitpid(child, 0)[1] == 0
