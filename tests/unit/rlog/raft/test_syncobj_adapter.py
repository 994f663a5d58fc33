"""Check which pysyncobj code runs, as docs/internals/rlog.md states it."""

import re
import sys
from contextlib import contextmanager
from pathlib import Path

import pysyncobj
import pytest

import rlog
from rlog.raft import syncobj_adapter
from rlog.raft.syncobj_adapter import PRIVATE_NAMES, Role
from tests.unit.rlog.raft.harness import RaftBench, beat

LIBRARY = str(Path(pysyncobj.__file__).parent)
ROOT = Path(rlog.__file__).parent.parent
STATE_SETTERS = {
    "SyncObj.__setState",
    "SyncObj.__setCurrentTerm",
    "SyncObj.__onNodeConnected",
    "SyncObj.__onNodeDisconnected",
}
NODE_VALUE_TYPE = {"Node.__init__", "Node.__setattr__", "Node.__hash__", "Node.__eq__", "Node.id"}


@contextmanager
def library_calls():
    """Collect the qualified names of the pysyncobj functions that are called."""
    called = set()

    def profile(frame, event, argument):
        if event == "call" and frame.f_code.co_filename.startswith(LIBRARY):
            called.add(frame.f_code.co_qualname)

    previous = sys.getprofile()
    sys.setprofile(profile)
    try:
        yield called
    finally:
        sys.setprofile(previous)


@pytest.fixture
def cluster(tmp_path):
    cluster = RaftBench(tmp_path, snapshot_entries=4, keep_entries=0)
    yield cluster
    cluster.close()


def test_failover_runs_only_four_setters_and_the_node_type(cluster):
    with library_calls() as called:
        old = cluster.elect("a")
        old.raft.append(b"before")
        beat(cluster)

        # The leader disappears, and the followers' own timers elect its successor.
        for name in "bc":
            cluster[name].raft.disconnected("a")
            old.raft.disconnected(name)
        cluster.now_s += 1.0
        cluster["b"].raft.tick()
        cluster.settle(among="bc")
        new = cluster["b"]
        assert new.raft.role == Role.LEADER
        for number in range(40):
            new.raft.append(b"%d" % number)
            cluster.settle(among="bc")
        reads = []
        new.raft.read_barrier(reads.append)
        beat(cluster, among="bc")
        assert [is_confirmed for _, is_confirmed in new.raft.take_read_results()] == [True]

        # The old leader returns, catches up from a snapshot, and is then removed.
        cluster.reconnect("a")
        for name in "bc":
            old.raft.connected(name)
        beat(cluster, 4)
        assert (old.raft.leader, old.raft.applied) == ("b", new.raft.applied)
        assert any(kind == "restore" and found[1] for kind, found in old.reader.told)
        new.raft.remove("a")
        beat(cluster)
        assert new.raft.committed_members == ("b", "c")

    assert called == STATE_SETTERS | NODE_VALUE_TYPE


def test_start_runs_only_the_constructor(cluster):
    """The constructor builds helper objects and registers callbacks that are never called."""
    with library_calls() as called:
        cluster["a"].crash()
    methods = {name for name in called if re.fullmatch(r"SyncObj\.\w+", name)}
    # The constructor reads every property while it searches for replicated methods.
    methods -= {f"SyncObj.{n}" for n, v in vars(pysyncobj.SyncObj).items() if type(v) is property}
    assert methods == {
        "SyncObj.__init__",
        "SyncObj.__generateRaftTimeout",
        "SyncObj.__getCurrentLogTerm",
        "SyncObj.__onSetCodeVersion",
        "SyncObj.__onNodeConnected",
    }


def test_manual_names_the_functions_that_run():
    page = (ROOT / "docs/internals/rlog.md").read_text()
    assert set(re.findall(r"`(SyncObj\.__\w+)`", page)) == STATE_SETTERS | {"SyncObj.__init__"}


def test_only_the_adapter_uses_private_names():
    users = {
        path.relative_to(ROOT).as_posix()
        for package in ("agent", "master", "observability", "protocol", "quorate", "rlog")
        for path in (ROOT / package).rglob("*.py")
        if re.search(r"_SyncObj__|class _*SyncObj\b", path.read_text())
    }
    assert users == {"rlog/raft/syncobj_adapter.py"}


def test_every_private_name_in_use_is_checked_at_start():
    source = Path(syncobj_adapter.__file__).read_text()
    assert set(re.findall(r"\._SyncObj__(\w+)", source)) == set(PRIVATE_NAMES)


def test_start_fails_if_the_library_lacks_a_private_name(cluster, monkeypatch):
    monkeypatch.setattr(syncobj_adapter, "PRIVATE_NAMES", (*PRIVATE_NAMES, "renamed"))
    with pytest.raises(AssertionError, match="renamed"):
        cluster["a"].crash()
