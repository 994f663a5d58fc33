"""Processes that look at a member's directory while it works: they never take its place there."""

import contextlib
import multiprocessing
import time
from collections.abc import Iterator
from pathlib import Path

import lmdb
import pytest

from protocol.errors import Broken
from rlog.storage.lmdb_store import Store
from rlog.storage.tables import READERS_MAX, READERS_OWN, Tables, open_tables
from tests.unit.rlog.storage.harness import fill, open_store, write

LOOKS_S = 600.0
SPAWN = multiprocessing.get_context("spawn")


@pytest.fixture
def forgetful(tmp_path: Path) -> Iterator[Store]:
    """A store that reads even its newest entries from the disk."""
    store = open_store(tmp_path, tail_max=1)
    fill(store, 1, 41)
    write(store)
    yield store
    store.close()


def _look(path: str, count: int, begun: "multiprocessing.synchronize.Event") -> None:
    tables = Tables(path, is_read_only=True)
    looks = []  # kept, or they would end
    with contextlib.suppress(lmdb.ReadersFullError):
        looks += [tables.env.begin() for _ in range(count)]
    begun.set()
    time.sleep(LOOKS_S)


@contextlib.contextmanager
def crowd(path: str, count: int) -> Iterator[None]:
    """Have somebody look so many times; killed in the end."""
    begun = SPAWN.Event()
    process = SPAWN.Process(target=_look, args=(path, count, begun))
    process.start()
    try:
        assert begun.wait(LOOKS_S)
        yield
    finally:
        process.kill()
        process.join()


def _try_to_look(path: str) -> str:
    try:
        with open_tables(path):
            return ""
    except Broken as error:
        return str(error)


def test_member_reads_its_log_after_those_who_looked_at_it_were_killed(
    forgetful: Store, tmp_path: Path
) -> None:
    with crowd(str(tmp_path / "log"), READERS_MAX):
        pass
    assert [entry.index for entry in forgetful.range(1, 3)] == [1, 2]


def test_crowd_that_looks_leaves_room_for_the_member(forgetful: Store, tmp_path: Path) -> None:
    path = str(tmp_path / "log")
    with crowd(path, READERS_MAX - READERS_OWN), SPAWN.Pool(1) as pool:
        assert "too many processes are reading it" in pool.apply(_try_to_look, (path,))
        assert [entry.index for entry in forgetful.range(1, 3)] == [1, 2]
    with SPAWN.Pool(1) as pool:
        assert pool.apply(_try_to_look, (path,)) == ""
