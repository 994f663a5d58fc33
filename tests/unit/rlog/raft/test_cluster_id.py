"""Which cluster a member keeps to, which ids may be one cluster's, and who may found one."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from rlog.messages import AppendEntries, Entry, InstallSnapshot, RequestVote
from rlog.raft.cluster_id import is_bootstrapped, is_other, make_id_prefix
from rlog.raft.membership import bootstrap_command
from rlog.raft.syncobj_adapter import Role
from tests.unit.rlog.raft.harness import BenchMember, RaftBench, append, entries


@pytest.fixture
def fresh(tmp_path: Path) -> Iterator[RaftBench]:
    """Five empty directories."""
    made = RaftBench(tmp_path, 5, is_bootstrapped=False)
    yield made
    made.close()


@pytest.fixture
def newcomer(tmp_path: Path) -> Iterator[BenchMember]:
    """One that any cluster may add."""
    bench = RaftBench(tmp_path, is_bootstrapped=False)
    yield bench.join("d")
    bench.close()


def begin_empty(bench: RaftBench, name: str, *voters: str) -> BenchMember:
    """Let a member start with nothing but a list of its own."""
    member = bench[name]
    member.config = replace(member.config, voters=voters)
    member.wipe()
    bench.reconnect(name)
    return member


def said_by(cluster_id: str, message: AppendEntries) -> AppendEntries:
    return replace(message, last=9, cluster_id=cluster_id)


def test_newcomer_keeps_to_the_cluster_that_it_heard_first(newcomer: BenchMember) -> None:
    """Its founding comes much later, after those of the past."""
    founding = Entry(1, 1, bootstrap_command("long ago"))
    newcomer.hear("a", said_by("one", append(1, (0, 0), founding, committed=1)))
    newcomer.work()
    for message in (
        said_by("two", append(2, (0, 0), *entries(1, 4, 2), committed=3)),
        InstallSnapshot(2, 1, 5, 2, 0, ("b",), is_last=True, cluster_id="two"),
        RequestVote(3, is_forced=True, last_index=9, last_term=2, cluster_id="two"),
    ):
        newcomer.take_sent()
        newcomer.hear("b", message)
        newcomer.work()
        assert newcomer.take_sent() == []
    newcomer.hear("a", said_by("one", append(1, (1, 1), *entries(2, 4, 1))))
    newcomer.work()
    assert (newcomer.store.last, newcomer.raft.cluster_id) == (3, "one")


def test_newcomer_keeps_to_its_cluster_over_a_restart(newcomer: BenchMember) -> None:
    newcomer.hear("a", said_by("one", append(1, (4, 1))))
    newcomer.work()
    newcomer.crash()
    newcomer.hear("b", said_by("two", append(2, (0, 0), *entries(1, 4, 2))))
    newcomer.work()
    assert (newcomer.store.last, newcomer.raft.cluster_id) == (0, "one")


def test_ids_may_be_of_one_cluster_until_both_are_founded() -> None:
    begun = make_id_prefix("5678")
    one, other = f"{begun}1", f"{begun}2"
    assert [is_bootstrapped(each) for each in ("", begun, one)] == [False, False, True]
    alike = [("", ""), ("", one), ("", begun), (begun, begun), (begun, one), (one, one)]
    apart = [
        (one, other),
        (begun, make_id_prefix("567")),
        (begun, "5678"),
        (one, "5678"),
        (one, f"{one}1"),
    ]
    for ours, theirs in alike:
        assert not is_other(ours, theirs)
        assert not is_other(theirs, ours)
    for ours, theirs in apart:
        assert is_other(ours, theirs)
        assert is_other(theirs, ours)


# Lists that differ


def test_founders_that_were_told_of_others_found_nothing(fresh: RaftBench) -> None:
    """Three decide with two of them, five with the three others."""
    for name in "ac":
        begin_empty(fresh, name, "a", "b", "c")
    for name in "ab":
        fresh.now_s += 5
        fresh[name].raft.campaign(is_forced=True)
        fresh.settle()
        assert fresh[name].raft.role == Role.CANDIDATE
    assert fresh["a"].raft.bootstrap_conflict == ("b", ("a", "b", "c", "d", "e"))
    assert fresh["b"].raft.bootstrap_conflict == ("a", ("a", "b", "c"))


def test_founder_that_lost_its_disk_decides_with_those_of_the_log(fresh: RaftBench) -> None:
    for name in "abc":
        begin_empty(fresh, name, "a", "b", "c")
    leader = fresh.elect("a")
    leader.raft.append(b"x")
    fresh.heartbeat()
    returned = begin_empty(fresh, "b", "a", "b", "c", "d", "e")
    for _ in range(6):
        fresh.heartbeat()
    assert (returned.raft.is_recovering, returned.reader.payloads) == (False, [b"x"])
    assert returned.raft.configuration == leader.raft.configuration
    assert leader.raft.configuration.voters == ("a", "b", "c")
