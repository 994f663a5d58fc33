"""The history's file: paging, the size limit and periods."""

import contextlib
import os

import msgspec
import pytest

from master.history.extraction import Ended
from master.history.records import Period, Span, TaskEnd, TaskRecord
from master.history.store import Batch, HistoryStore, Position
from protocol.resources import parse_resources

SIZE = parse_resources("cpus:1;mem:1GiB;ports:[31000-31001]")
START_NS = 1_800_000_000_000_000_001  # A double cannot hold this number.


def task(launch, task_id="t"):
    return TaskRecord(launch, "fw-1", task_id, "web", "a1", SIZE, START_NS + launch)


def at(number):
    return Position(number, START_NS + number)


def write(store, entries, *, is_baseline=False):
    first = at(min(entries))
    batch = Batch(first, first.stamp_ns if is_baseline else None)
    for number, changes in entries.items():
        batch.add(at(number), changes)
    store.write(batch)


def read_all(store, first=0, last=10**9):
    spans, after, pages = [], 0, 0
    while True:
        page, after = store.read(Period(START_NS + first, START_NS + last), after)
        spans += [msgspec.json.decode(each, type=Span) for each in page]
        pages += 1
        if not after:
            return spans, pages


@pytest.fixture
def store(tmp_path):
    with contextlib.closing(HistoryStore(str(tmp_path / "history"))) as opened:
        yield opened


def test_record_reads_back_exactly_with_its_end(store):
    record, end = task(1, 'it\'s "%s" \N{SNOWMAN}'), TaskEnd("FAILED", "MEMORY_LIMIT", 5, 6, 1)
    write(store, {1: [record]}, is_baseline=True)
    write(store, {2: [task(2)], 3: [Ended(record.key, end)]})
    first, second = read_all(store)[0]
    assert first == Span(START_NS + 1, START_NS + 3, record, end)
    assert second == Span(START_NS + 2, None, task(2))
    assert store.position() == at(3)


def test_pages_hold_exactly_the_records_that_overlap_the_period(store, monkeypatch):
    monkeypatch.setattr("master.history.store.SCAN_ROWS_MAX", 30)
    monkeypatch.setattr("master.history.store.PAGE_BYTES", 2000)
    entries = {n: [task(n), Ended(task(n - 5).key, TaskEnd("FINISHED"))] for n in range(1, 300)}
    write(store, entries, is_baseline=True)
    spans, pages = read_all(store, 100, 150)
    assert [each.record.launch for each in spans] == list(range(96, 151))
    assert pages > 10


def test_size_limit_deletes_the_oldest_ended_records_and_moves_the_start(store, tmp_path):
    write(store, {1: [task(1)]}, is_baseline=True)
    for first in range(2, 20_000, 1000):
        numbers = range(first, first + 1000)
        write(store, {n: [task(n), Ended(task(n).key, TaskEnd("FINISHED"))] for n in numbers})
        store.trim(0, 1 << 20)
    running, *ended = (each.record.launch for each in read_all(store)[0])
    assert (running, ended) == (1, list(range(ended[0], 20_002)))
    assert store.periods() == [Period(START_NS + ended[0] - 1, START_NS + 20_001)]
    store.close()
    assert 0.8 * (1 << 20) < os.path.getsize(tmp_path / "history") <= 1 << 20


def test_baseline_ends_the_earlier_records_at_the_start_of_the_gap(store):
    write(store, {1: [task(1)], 2: [task(2)]}, is_baseline=True)
    write(store, {9: [task(2)], 10: []}, is_baseline=True)
    assert store.periods() == [Period(at(a).stamp_ns, at(b).stamp_ns) for a, b in ((1, 2), (9, 10))]
    ends = [(each.record.launch, each.end_ns, each.task_end) for each in read_all(store)[0]]
    assert ends == [(1, START_NS + 2, None), (2, START_NS + 2, None), (2, None, None)]


def test_baseline_from_an_older_log_replaces_the_later_records(store):
    write(
        store, {1: [task(1)], 7: [task(7), Ended(task(1).key, TaskEnd("KILLED"))]}, is_baseline=True
    )
    write(store, {5: [task(1)], 6: []}, is_baseline=True)
    assert store.periods() == [Period(at(a).stamp_ns, at(b).stamp_ns) for a, b in ((1, 5), (5, 6))]
    ends = [(each.record.launch, each.end_ns, each.task_end) for each in read_all(store)[0]]
    assert ends == [(1, START_NS + 5, None), (1, None, None)]
