"""Who leads and who votes: each scenario is a way in which an election goes wrong."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from rlog.messages import (
    RequestVote,
    TimeoutNow,
    Vote,
)
from rlog.raft.syncobj_adapter import Role
from rlog.raft.timeout_backoff import DECAY_S
from tests.unit.rlog.raft.harness import BenchMember, RaftBench, append, entries


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[RaftBench]:
    made = RaftBench(tmp_path)
    yield made
    made.close()


@pytest.fixture
def five(tmp_path: Path) -> Iterator[RaftBench]:
    made = RaftBench(tmp_path, 5)
    yield made
    made.close()


# Elections


def test_single_voter_leads_at_once(tmp_path: Path) -> None:
    bench = RaftBench(tmp_path, 1)
    alone = bench["a"]
    alone.raft.campaign()
    alone.work()
    assert alone.reader.told[-1] == ("lead", 1)
    assert alone.raft.append(b"x") == 3
    alone.work()
    assert alone.reader.payloads == [b"x"]
    bench.close()


def test_vote_leaves_only_when_it_is_on_disk(bench: RaftBench) -> None:
    b = bench["b"]
    b.hear("a", RequestVote(term=5))
    b.raft.step()
    assert b.take_sent(Vote) == []
    b.work()
    assert [vote.is_granted for vote in b.take_sent(Vote)] == [True]


def test_vote_is_remembered_after_a_crash(bench: RaftBench) -> None:
    b = bench["b"]
    b.hear("a", RequestVote(term=5))
    b.work()
    b.crash()
    b.hear("c", RequestVote(term=5))
    b.work()
    assert [vote.is_granted for vote in b.take_sent(Vote)] == [False]


def test_own_vote_counts_only_when_it_is_on_disk(tmp_path: Path) -> None:
    bench = RaftBench(tmp_path, 1)
    bench["a"].raft.campaign()
    bench["a"].raft.step()
    assert bench["a"].raft.role == Role.CANDIDATE
    bench.close()


def test_votes_are_collected_not_counted(five: RaftBench) -> None:
    a = five["a"]
    a.raft.campaign(is_forced=True)
    a.work()
    vote = Vote(a.raft.term, is_granted=True)
    a.hear("b", vote, vote, vote)
    assert a.raft.role.name == "CANDIDATE"
    a.hear("c", vote)
    assert a.raft.role.name == "LEADER"


def test_vote_of_an_older_term_does_not_count(five: RaftBench) -> None:
    a = five["a"]
    a.raft.campaign(is_forced=True)
    old = Vote(a.raft.term, is_granted=True)
    a.raft.campaign(is_forced=True)
    a.work()
    a.hear("b", old)
    a.hear("c", old)
    assert a.raft.role == Role.CANDIDATE


def test_shorter_log_gets_no_vote(bench: RaftBench) -> None:
    b = bench["b"]
    b.hear("a", append(2, (0, 0), *entries(1, 4, 2)))
    bench.now_s += 5
    b.hear("c", RequestVote(term=3, last_index=9, last_term=1))
    b.hear("c", RequestVote(term=4, last_index=2, last_term=2))
    b.work()
    assert not any(vote.is_granted for vote in b.take_sent(Vote))


def test_pre_vote_disturbs_no_leader(bench: RaftBench) -> None:
    leader = bench.elect("a")
    bench["c"].raft.campaign()  # as one does that was cut off for a moment
    bench.settle()
    assert (leader.raft.role, leader.raft.term) == (Role.LEADER, 1)


def test_member_that_hears_a_leader_votes_for_nobody_else(bench: RaftBench) -> None:
    bench.elect("a")
    b = bench["b"]
    b.take_sent()
    b.hear("c", RequestVote(term=9, last_index=99, last_term=8))
    b.work()
    assert b.take_sent(Vote) == []
    assert b.raft.term == 1


def test_leader_hands_over_at_an_orderly_stop(bench: RaftBench) -> None:
    leader = bench.elect("a")
    bench.heartbeat()
    assert leader.raft.transfer_leadership()
    bench.settle()
    assert bench["b"].raft.role == Role.LEADER
    assert leader.reader.told[-1] == ("follow", "b")


def test_request_to_take_over_counts_only_from_the_leader(bench: RaftBench) -> None:
    bench.elect("a")
    bench["b"].hear("c", TimeoutNow(1))
    assert bench["b"].raft.role == Role.FOLLOWER


# A leader that is gone: its links end at once, unlike those of one that is only silent.


def test_leader_whose_links_were_lost_is_followed_by_another_before_the_timeout(
    bench: RaftBench,
) -> None:
    bench.elect("a")
    for name in "bc":
        bench[name].raft.disconnected("a")
    bench.now_s += 0.31  # three heartbeats; the timeout is half a second
    bench["b"].raft.tick()
    bench.settle(among="bc")
    assert bench["b"].raft.role == Role.LEADER


def test_silent_leader_with_its_links_is_waited_for(bench: RaftBench) -> None:
    bench.elect("a")
    bench.now_s += 0.31
    bench["b"].raft.tick()
    bench["b"].work()
    assert bench["b"].take_sent(RequestVote) == []


def test_leader_that_speaks_after_its_link_was_lost_is_followed_on(bench: RaftBench) -> None:
    bench.elect("a")
    b = bench["b"]
    b.raft.disconnected("a")
    bench.heartbeat()
    bench.now_s += 0.31
    b.raft.tick()
    b.work()
    assert b.take_sent(RequestVote) == []


def test_lost_link_of_one_member_unseats_no_leader_that_others_hear(bench: RaftBench) -> None:
    leader = bench.elect("a")
    bench["b"].raft.disconnected("a")
    bench["b"].raft.campaign()
    bench.settle(among="bc")
    assert (leader.raft.role, bench["b"].raft.role) == (Role.LEADER, Role.FOLLOWER)
    assert bench["c"].raft.term == 1


def test_leader_whose_links_were_lost_leads_no_longer_than_its_followers_wait(
    bench: RaftBench,
) -> None:
    raft = bench.elect("a").raft
    for name in "bc":
        raft.disconnected(name)
    roles = []
    for wait_s in (0.29, 0.02):
        bench.now_s += wait_s
        raft.tick()
        roles.append(raft.role)
    assert roles == [Role.LEADER, Role.FOLLOWER]


def test_leader_to_which_a_link_returns_in_time_leads_on(bench: RaftBench) -> None:
    raft = bench.elect("a").raft
    for name in "bc":
        raft.disconnected(name)
    bench.now_s += 0.2
    raft.connected("b")
    bench.now_s += 0.2
    raft.tick()
    assert raft.role == Role.LEADER


def test_members_wait_longer_after_a_leader_was_replaced_that_only_was_slow(
    tmp_path: Path,
) -> None:
    bench = RaftBench(tmp_path, election_backoff_max=8)
    bench.elect("a")
    bench.elect("b", among="bc")  # a's links are up
    bench.now_s += 0.9  # more than the timeout, and less than two
    bench["a"].raft.campaign()
    bench.settle(among="ac")
    assert bench["c"].raft.term == 2
    bench.now_s += 0.2
    bench["c"].raft.campaign()
    bench.settle(among="ac")
    assert bench["c"].raft.role == Role.LEADER
    bench.close()


def test_patience_ends_when_leaders_stay(tmp_path: Path) -> None:
    bench = RaftBench(tmp_path, election_backoff_max=8)
    bench.elect("a")
    bench.elect("b", among="bc")
    bench.heartbeat()
    bench.now_s += DECAY_S
    bench.heartbeat()
    bench.elect("c", among="ac")
    bench.close()


def test_a_leader_whose_links_ended_makes_nobody_more_patient(tmp_path: Path) -> None:
    bench = RaftBench(tmp_path, election_backoff_max=8)
    bench.elect("a")
    for name in "bc":
        bench[name].raft.disconnected("a")
    bench.elect("b", among="bc")
    bench["a"].crash()
    bench.elect("c", among="ac")
    bench.close()


def test_leaders_who_hand_over_make_nobody_more_patient(tmp_path: Path) -> None:
    bench = RaftBench(tmp_path, election_backoff_max=8)
    leader = bench.elect("a")
    for name in "bcab":
        bench.heartbeat()
        assert leader.raft.transfer_leadership(name)
        bench.settle()
        leader = bench[name]
        assert leader.raft.is_leading
    bench.heartbeat()
    bench.elect("c", among="ac")  # after one election timeout
    bench.close()


def replace_slow(bench: RaftBench, *names: str) -> BenchMember:
    """Let these lead in turn; each former one lives, and was only slow."""
    for name in names:
        bench.now_s += 4.0
        slow = next(each.raft.name for each in bench.members.values() if each.raft.is_leading)
        bench.elect(name, among="abc".replace(slow, ""))
        bench.heartbeat()
    return bench[names[-1]]


def test_a_patient_leader_ends_before_impatient_followers_have_another(tmp_path: Path) -> None:
    """Patience is forgotten at a restart, so that followers may have less of it than who leads."""
    bench = RaftBench(tmp_path, election_backoff_max=8)
    bench.elect("a")
    old = replace_slow(bench, *"baba")
    for name in "bc":
        old.raft.disconnected(name)
        bench[name].crash()
        old.raft.connected(name)
    bench.heartbeat()
    assert old.raft.is_leading
    for _ in range(30):
        bench.now_s += 0.05
        old.raft.tick()
        old.work()
        bench["b"].raft.tick()
        bench.settle(among="bc")
        assert not (bench["b"].raft.is_leading and old.raft.is_leading)
    assert bench["b"].raft.is_leading
    bench.close()


def test_followers_who_are_patient_keep_a_slow_leader(tmp_path: Path) -> None:
    bench = RaftBench(tmp_path, election_backoff_max=8)
    bench.elect("a")
    leader = replace_slow(bench, "b")
    for _ in range(12):  # until it no longer believes, but was told
        bench.heartbeat()
    bench.now_s += 0.8  # more than one election timeout, and less than two
    leader.raft.tick()
    assert leader.raft.is_leading
    bench.close()


def test_late_answers_tell_a_leader_nothing_of_now(bench: RaftBench) -> None:
    leader = bench.elect("a")
    bench.heartbeat()
    bench.now_s += 0.11
    leader.work()
    bench.deliver()
    for name in "bc":
        bench[name].work()
    for _ in range(5):
        bench.now_s += 0.11
        leader.work()
        leader.take_sent()
    bench.deliver()
    leader.raft.tick()
    assert leader.raft.role == Role.FOLLOWER
