"""Members that were restored from a backup: a cluster of their own, beside the one it is of."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from rlog.admin.recovery import inspect
from rlog.admin.restore import restore
from rlog.admin.restore_term import NS_PER_TERM
from rlog.raft.syncobj_adapter import Role
from tests.simulation.raft.faults.restore import back_up
from tests.unit.rlog.raft.harness import BenchMember, RaftBench, beat

NOW_NS = 1_700_000_000 * 10**9


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[RaftBench]:
    """A cluster of three led by a, that has gone on since its backup was taken."""
    made = RaftBench(tmp_path, is_bootstrapped=False)
    leader = made.elect("a")
    leader.raft.append(
        b"before",
    )
    beat(made)
    back_up(made["b"].raft, str(tmp_path / "backup"))
    leader.raft.append(b"after")
    beat(made)
    yield made
    made.close()


def restore_for(bench: RaftBench, name: str) -> BenchMember:
    """Put a backup in the place of what a member had, and start it."""
    member = bench[name]
    member.store.close()
    shutil.rmtree(member.config.directory)
    backup, voters = str(bench.directory / "backup"), member.config.voters
    restore(backup, member.config.directory, name, voters, NOW_NS)
    member.sent.clear()
    member.is_bootstrapped = False
    member.open()
    bench.reconnect(name)
    return member


def restore_all(bench: RaftBench, leader_name: str = "a") -> BenchMember:
    """Let all begin with the backup."""
    for name in "abc":
        restore_for(bench, name)
    leader = bench.elect(leader_name)
    beat(bench)
    return leader


def test_restored_member_neither_joins_nor_disturbs_the_cluster_it_is_of(bench: RaftBench) -> None:
    restored, leader = restore_for(bench, "c"), bench["a"]
    for _ in range(10):
        bench.heartbeat()
        restored.raft.tick()
    assert (restored.raft.leader, leader.raft.role, leader.raft.term) == ("", Role.LEADER, 1)
    index = leader.raft.append(b"alone with c")
    bench.settle(among="ac")
    assert leader.raft.committed < index
    assert restored.reader.payloads == [b"before"]


def test_restored_members_begin_when_all_of_them_are_there(bench: RaftBench) -> None:
    """The third is still of the cluster of before; for all that two know, it leads theirs."""
    for name in "bc":
        restore_for(bench, name)
    bench.now_s += 5
    bench["b"].raft.campaign()
    bench.settle()
    assert bench["b"].raft.role == Role.FOLLOWER
    third = restore_for(bench, "a")
    leader = bench.elect("b")
    assert leader.raft.term == NOW_NS // NS_PER_TERM + 1
    leader.raft.append(b"anew")
    beat(bench)
    assert third.reader.payloads == [b"before", b"anew"]
    assert len({member.raft.cluster_id for member in bench.members.values()}) == 1


def test_restored_cluster_needs_a_majority_once_it_has_begun(bench: RaftBench) -> None:
    restore_all(bench)
    for member in bench.members.values():
        member.crash()
    leader = bench.elect("b", among="bc")
    index = leader.raft.append(b"without a")
    bench.settle(among="bc")
    assert leader.raft.committed == index


def test_beginning_that_reached_nobody_is_taken_up_again(bench: RaftBench) -> None:
    for name in "abc":
        restore_for(bench, name)
    a = bench["a"]
    a.raft.campaign()
    while a.raft.role != Role.LEADER:
        bench.deliver()
        for member in bench.members.values():
            member.work()
    for member in bench.members.values():
        member.crash()
    bench.now_s += 5
    leader = bench.elect("a")
    beat(bench)
    assert {member.raft.cluster_id for member in bench.members.values()} == {leader.raft.cluster_id}
    assert not any(member.raft.is_recovering for member in bench.members.values())


def test_others_may_begin_empty_beside_one_restored_member(bench: RaftBench) -> None:
    restore_for(bench, "a")
    for name in "bc":
        bench[name].wipe()
        bench.reconnect(name)
    bench.now_s += 5
    bench["b"].raft.campaign()
    bench.settle()
    assert bench["b"].raft.role == Role.FOLLOWER
    leader = bench.elect("a")
    beat(bench)
    assert {tuple(member.reader.payloads) for member in bench.members.values()} == {(b"before",)}
    leader.raft.append(b"held by a and b")
    bench.settle(among="ab")
    assert leader.raft.committed == leader.store.last


def begin_to_fill(bench: RaftBench) -> None:
    """Let a, which alone was restored, say its first word to the others."""
    restored = restore_for(bench, "a")
    for name in "bc":
        bench[name].wipe()
        bench.reconnect(name)
    bench.now_s += 5
    restored.raft.campaign()
    while not all(bench[name].raft.cluster_id for name in "bc"):
        for member in bench.members.values():
            member.work()
        bench.deliver()


def test_part_of_what_was_restored_founds_nothing(bench: RaftBench) -> None:
    """Who alone holds all of it is gone before the others were filled."""
    begin_to_fill(bench)
    for name in "bc":
        bench[name].sent.clear()
        bench.now_s += 5
        bench[name].raft.campaign(is_forced=True)
        bench.settle(among="bc")
        assert bench[name].raft.role == Role.CANDIDATE
    beat(bench)
    bench.elect("a")
    beat(bench)
    assert bench["c"].reader.payloads == [b"before"]


def test_operator_is_told_that_a_directory_holds_a_part_of_what_was_restored(
    tmp_path: Path,
) -> None:
    bench = RaftBench(tmp_path, is_bootstrapped=False, batch_bytes=1)
    bench.elect("a").raft.append(b"before")
    beat(bench)
    back_up(bench["a"].raft, str(tmp_path / "backup"))
    begin_to_fill(bench)
    while not bench["b"].store.last:
        bench["a"].work()
        bench.deliver()
        bench["b"].work()
    bench.close()
    held = {name: inspect(bench[name].config.directory) for name in "ab"}
    assert held["b"].last < held["a"].last
    assert (held["a"].is_amnesiac, held["b"].is_amnesiac) == (False, True)


# Restored once more, while the others live


def test_member_restored_again_helps_nobody_to_lead(bench: RaftBench) -> None:
    """What it held with a alone would be lost."""
    leader = restore_all(bench)
    index = leader.raft.append(b"held by a and b")
    bench.settle(among="ab")
    assert leader.raft.committed == index
    restore_for(bench, "b")
    for name in "cb":
        bench.now_s += 5
        bench[name].raft.campaign(is_forced=True)
        bench.settle(among="bc")
        assert bench[name].raft.role == Role.CANDIDATE


def test_member_restored_again_commits_nothing_until_it_is_filled(bench: RaftBench) -> None:
    leader = restore_all(bench)
    again = restore_for(bench, "b")
    index = leader.raft.append(b"x")
    for _ in range(4):
        bench.heartbeat(among="ab")
    assert (again.store.last >= index, leader.raft.committed < index) == (True, True)
    beat(bench, 4)
    assert (again.raft.is_recovering, again.raft.cluster_id) == (False, leader.raft.cluster_id)
    assert again.reader.payloads == [b"before", b"x"]
    index = leader.raft.append(b"y")
    bench.settle(among="ab")
    assert leader.raft.committed == index


def test_member_restored_again_remembers_that_over_a_power_cut(bench: RaftBench) -> None:
    restore_all(bench)
    again = restore_for(bench, "b")
    bench.heartbeat(among="ab")
    again.crash()
    assert again.raft.is_recovering


def test_two_lives_of_one_backup_are_two_clusters(bench: RaftBench) -> None:
    """All were restored again, and then somebody starts what one of them had before."""
    restore_all(bench).raft.append(b"of the first life")
    beat(bench)
    before = bench["c"]
    before.store.close()
    shutil.copytree(before.config.directory, bench.directory / "kept")
    before.open()
    leader = restore_all(bench, "b")
    before.store.close()
    shutil.rmtree(before.config.directory)
    shutil.copytree(bench.directory / "kept", before.config.directory)
    before.open()
    bench.reconnect("c")
    beat(bench, 8)
    assert before.raft.leader == ""
    assert before.raft.cluster_id != leader.raft.cluster_id


def test_newcomer_learns_the_id_of_a_restored_cluster(bench: RaftBench) -> None:
    for name in "abc":
        restore_for(bench, name)
    leader = bench.elect("a")
    newcomer = bench.join("d")
    leader.raft.add_learner("d")
    beat(bench, 4)
    assert newcomer.raft.cluster_id == leader.raft.cluster_id
    assert newcomer.reader.payloads == [b"before"]
