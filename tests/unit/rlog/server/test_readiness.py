"""The readiness of log members through elections, outages and membership changes."""

import pytest

from rlog.server.readiness import explain_unready
from tests.unit.rlog.virtual_members import NAMES, Cluster


@pytest.fixture
def cluster(tmp_path):
    cluster = Cluster(tmp_path)
    yield cluster
    cluster.close()


def test_members_are_ready_only_while_they_have_a_quorum(cluster):
    first = cluster.add(NAMES[0])
    cluster.wait(5)
    assert explain_unready(first.log) == "there is no leader"
    for name in NAMES[1:]:
        cluster.add(name)
    leader = cluster.wait_for_leader()
    cluster.wait(1)
    assert [explain_unready(site.log) for site in cluster.sites.values()] == [""] * 3

    for site in [site for site in cluster.sites.values() if site is not leader]:
        cluster.run(site.stop(), cluster.sites.pop(site.name))
        assert explain_unready(site.log) == "the log is not open"
    cluster.wait(10)
    assert explain_unready(leader.log) == "there is no leader"


def test_follower_that_is_far_behind_is_not_ready(cluster):
    sites = [cluster.add(name) for name in NAMES]
    leader = cluster.wait_for_leader()
    cluster.wait(1)
    follower = next(site for site in sites if site is not leader)
    assert follower.log.raft.leader_last == leader.log.committed
    follower.log.raft.leader_last += 1001
    assert explain_unready(follower.log) == "this member is catching up with the leader"


def test_member_that_waits_to_be_added_is_not_ready(cluster):
    cluster.add(NAMES[0], voters=NAMES[:1])
    cluster.wait_for_leader()
    joining = cluster.add(NAMES[1], voters=(), join=NAMES[:1])
    cluster.wait(5)
    assert explain_unready(joining.log)
