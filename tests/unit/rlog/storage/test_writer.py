"""The pen: what is written in place, and what a thread is woken for."""

import asyncio
import threading
from pathlib import Path

import pytest

from protocol.errors import StorageLost
from rlog.storage.lmdb_store import Store
from rlog.storage.log_buffer import WriteJob
from rlog.storage.writer import INLINE_BYTES_MAX, LogWriter, WriterThread
from tests.unit.rlog.storage.harness import fill, open_store, put


def write_inline(pen: LogWriter, store: Store) -> bool:
    async def write() -> bool:
        return pen.write_inline(store, store.take())

    return asyncio.run(write())


@pytest.mark.parametrize(
    ("brief_s", "took_s", "size", "is_written"),
    [
        (60.0, 0.0, 100, True),
        (60.0, 61.0, 100, False),  # the disk was slow
        (60.0, 0.0, INLINE_BYTES_MAX, False),
        (0.0, 0.0, 100, False),
    ],
)
def test_small_job_is_written_in_place_while_the_disk_is_quick(
    brief_s: float, took_s: float, size: int, is_written: bool, tmp_path: Path
) -> None:
    store, pen = open_store(tmp_path), LogWriter(brief_s)
    pen.took_s = took_s
    fill(store, 1, 2, size=size)
    assert write_inline(pen, store) is is_written
    store.close()
    assert open_store(tmp_path).last == int(is_written)


def test_snapshot_is_never_written_in_place(tmp_path: Path) -> None:
    store, pen = open_store(tmp_path), LogWriter(60.0)
    fill(store, 1, 2)
    store.set_committed(1)
    put(store, 1, b"state")
    assert not write_inline(pen, store)


def test_job_that_fails_in_place_raises_what_the_disk_said(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store, pen = open_store(tmp_path), LogWriter(60.0)
    fill(store, 1, 2)

    def fail(job: object) -> None:
        raise StorageLost("no")

    monkeypatch.setattr(store, "write", fail)
    with pytest.raises(StorageLost):
        write_inline(pen, store)


@pytest.mark.parametrize("fault", [None, StorageLost("no")])
def test_thread_tells_the_event_loop_how_a_job_went(
    fault: StorageLost | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store, pen = open_store(tmp_path), LogWriter()
    threads, told = list[int](), list[object]()

    def write(job: WriteJob) -> None:
        threads.append(threading.get_ident())
        if fault is not None:
            raise fault

    monkeypatch.setattr(store, "write", write)

    async def begin() -> None:
        fill(store, 1, 2)
        pen.begin(store, store.take(), lambda job, error: told.append((job.last, error)))
        assert pen.is_busy
        await pen.wait_idle()

    asyncio.run(begin())
    assert told == [(1, fault)]
    assert threads != [threading.get_ident()]
    assert not pen.is_busy
    pen.close()


def test_work_that_outlives_its_event_loop_harms_nobody() -> None:
    may_end, has_ended = threading.Event(), threading.Event()

    async def begin() -> None:
        scribe = WriterThread()
        scribe.submit(may_end.wait)
        scribe.submit(has_ended.set)
        scribe.shutdown()

    asyncio.run(begin())
    may_end.set()
    assert has_ended.wait(60)
