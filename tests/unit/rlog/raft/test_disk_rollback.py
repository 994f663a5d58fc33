"""A disk that went back to an older copy of itself, while a leader lives that counted on it."""

import shutil
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from rlog.raft.syncobj_adapter import Role
from tests.unit.rlog.raft.harness import BenchMember, RaftBench, append, beat, entries


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[RaftBench]:
    """A cluster that a leads."""
    made = RaftBench(tmp_path, snapshot_entries=10, keep_entries=2)
    made.elect("a")
    beat(made)
    yield made
    made.close()


def go_back(bench: RaftBench, name: str, count: int = 1) -> BenchMember:
    """Let a member acknowledge entries, and then find its disk as it was before."""

    def acknowledge() -> None:
        for _ in range(count):
            index = bench["a"].raft.append(b"held by a and c")
            bench.settle(among="ac")
        assert bench["a"].raft.committed == index

    return put_back(bench, name, acknowledge)


def put_back(bench: RaftBench, name: str, forgotten: Callable[[], None]) -> BenchMember:
    """Let a member find its disk as it was before something."""
    member = bench[name]
    before = bench.directory / "before"
    shutil.copytree(member.config.directory, before)
    forgotten()
    member.store.close()
    shutil.rmtree(member.config.directory)
    before.rename(member.config.directory)
    member.sent.clear()
    member.open()
    bench.reconnect(name)
    return member


def test_older_copy_of_a_disk_is_noticed_by_the_leader_that_counted_on_it(bench: RaftBench) -> None:
    c = go_back(bench, "c")
    bench.heartbeat(among="ac")
    assert c.raft.is_recovering
    bench.now_s += 5
    bench["b"].raft.campaign(is_forced=True)
    bench.settle(among="bc")
    assert bench["b"].raft.role == Role.CANDIDATE


def test_older_copy_of_a_disk_is_filled_and_counts_again(bench: RaftBench) -> None:
    c, leader = go_back(bench, "c", 3), bench["a"]
    beat(bench, 6)
    assert (c.store.last, c.raft.is_recovering) == (leader.store.last, False)
    index = leader.raft.append(b"y")
    bench.settle(among="ac")
    assert leader.raft.committed == index


def test_older_copy_of_a_disk_is_noticed_when_a_snapshot_fills_it(bench: RaftBench) -> None:
    c, leader = go_back(bench, "c", 30), bench["a"]
    leader.raft.disconnected("c")
    for _ in range(30):
        leader.raft.append(b"without c")
        bench.settle(among="ab")
    leader.raft.connected("c")
    leader.raft.read_barrier(lambda is_proven: None)
    bench.heartbeat(among="ac")
    assert c.raft.is_recovering
    assert leader.raft.take_read_results() == []
    beat(bench, 8)
    assert (c.store.last, c.raft.is_recovering) == (leader.store.last, False)


# Beside entries of a former leader that b, which leads now, does not have


def hear_b_after_a(bench: RaftBench) -> tuple[BenchMember, int]:
    """Let c take many entries of a, and confirm two of them to b; return the second one's index."""
    c = bench["c"]
    last = c.store.last
    c.hear("a", append(1, (last, 1), *entries(last + 1, last + 9, 1)))
    c.hear("b", append(2, (last, 1), *entries(last + 1, last + 3, 1)))
    return c, last + 2


def test_tail_of_a_former_leader_is_no_loss(bench: RaftBench) -> None:
    c, held = hear_b_after_a(bench)
    c.hear("b", replace(append(2, (held + 3, 2)), held=held))
    assert not c.raft.is_recovering


def test_other_entry_in_the_place_of_an_acknowledged_one_is_a_loss(bench: RaftBench) -> None:
    c, held = hear_b_after_a(bench)
    c.hear("b", replace(append(2, (held + 1, 2)), held=held + 1))
    assert c.raft.is_recovering


def test_older_copy_with_a_tail_of_a_former_leader_is_noticed_when_a_snapshot_fills_it(
    tmp_path: Path,
) -> None:
    bench = RaftBench(tmp_path, 5, snapshot_entries=10, keep_entries=2)
    bench.elect("a")
    beat(bench)
    for _ in range(40):
        bench["a"].raft.append(b"on a and c alone")
    bench.settle(among="ac")
    new = bench.elect("b", among="bde")
    c = put_back(bench, "c", lambda: beat(bench, among="bcde"))
    held = new.store.last
    assert c.store.last > held
    for _ in range(30):
        new.raft.append(b"without c")
        bench.settle(among="bde")
    assert new.store.base_index > held
    new.raft.connected("c")
    bench.heartbeat(among="bcde")
    assert c.raft.is_recovering
    beat(bench, 8, among="bcde")
    assert (c.store.last, c.raft.is_recovering) == (new.store.last, False)
    bench.close()
