"""The turns of members: who waits for what, and what has its turn when."""

import asyncio
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path

import pytest

from rlog.log import Committed
from rlog.messages import Appended, RaftMessage
from rlog.read_callbacks import CALLBACKS_PER_ITERATION
from rlog.replica_step import BACKGROUND_DELAY_S
from tests.unit.rlog.virtual_members import NAMES, Cluster, append, read


def test_leader_whose_disk_is_the_slowest_tells_of_room_when_it_has_caught_up(
    three: Cluster,
) -> None:
    leader = three.wait_for_leader()
    leader.reader.log, leader.reader.backlog = leader.log, [b"x"] * 200
    three.loop.disk_mean_s[leader.process.host] = 1.0

    async def append() -> None:
        leader.log.append(b"first")

    three.run(append(), leader)
    three.wait(60.0)
    assert leader.log.is_leader
    assert leader.reader.payloads == [b"first"] + [b"x"] * 200


def test_leader_leaves_its_own_disk_to_a_thread(
    three: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    # it may stand still for a second, and those of the others are enough
    leader = three.wait_for_leader()
    monkeypatch.setattr(leader.log._writer, "write_inline", None)
    index = three.run(append(leader, b"one"), leader)
    three.wait(0.1)
    assert leader.log.committed == index


def test_follower_says_what_it_has_written_before_it_folds_what_is_committed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # the leader's client waits for the one, and nobody for the other
    cluster = Cluster(tmp_path, brief_s=60.0)
    for name in NAMES:
        cluster.add(name)
    leader = cluster.wait_for_leader()
    follower = next(site for site in cluster.sites.values() if site is not leader)
    cluster.wait(0.53)  # between two heartbeats, which would tell of the commit
    done: list[object] = []

    def send(name: str, message: RaftMessage) -> None:
        if isinstance(message, Appended):
            done.append(message.match)

    def take(entries: Sequence[Committed]) -> None:
        done.extend(entry.payload for entry in entries)

    first = cluster.run(append(leader, b"one"), leader)
    while leader.log.committed < first:
        cluster.wait(0.001)
    monkeypatch.setattr(follower.log._transport, "send", send)
    monkeypatch.setattr(follower.reader, "committed", take)
    second = cluster.run(append(leader, b"two"), leader)
    while b"one" not in done:
        cluster.wait(0.001)
    assert done[-2:] == [second, b"one"]
    cluster.close()


def test_follower_folds_what_nobody_waits_for_a_little_later(
    three: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    leader = three.wait_for_leader()
    follower = next(site for site in three.sites.values() if site is not leader)
    heard = follower.log.receive
    committed: list[tuple[int, list[bytes]]] = []

    def receive(name: str, message: RaftMessage) -> None:
        heard(name, message)
        committed.append((follower.log.committed, list(follower.reader.payloads)))

    monkeypatch.setattr(follower.log, "receive", receive)
    three.wait(0.53)  # between two heartbeats
    for payload in (b"one", b"two"):
        index = three.run(append(leader, payload), leader)
        while leader.log.applied < index:
            three.wait(0.0001)
    three.wait(0.001)
    assert committed[-1] == (index - 1, [])  # `two` told of the commit of `one`
    assert follower.reader.payloads == []
    three.wait(BACKGROUND_DELAY_S)
    assert follower.reader.payloads == [b"one"]


def test_answers_may_leave_before_anything_else_is_heard(
    three: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    leader = three.wait_for_leader()
    done: list[str] = []

    def take(entries: Sequence[Committed]) -> None:
        done.append("told")
        asyncio.get_running_loop().call_soon(done.append, "next turn of the event loop")

    monkeypatch.setattr(leader.reader, "committed", take)
    leader.log.on_turn = lambda: done.append("may leave")
    three.run(append(leader, b"one"), leader)
    while "told" not in done:
        three.wait(0.001)
    told = done.index("told")
    assert done[told : told + 3] == ["told", "may leave", "next turn of the event loop"]


def test_others_have_their_turn_between_many_reads(three: Cluster) -> None:
    leader = three.wait_for_leader()
    asked = 20 * CALLBACKS_PER_ITERATION
    turns: list[int] = []
    answers: list[bool] = []

    def pass_turn() -> None:
        turns.append(len(answers))
        if len(answers) < asked:
            asyncio.get_running_loop().call_soon(pass_turn)

    def answer(is_proven: bool) -> None:
        if not answers:
            pass_turn()
        answers.append(is_proven)

    async def ask() -> None:
        for _ in range(asked):
            leader.log.read_barrier(answer)

    three.run(ask(), leader)
    three.wait(0.5)
    assert answers == [True] * asked
    assert max(after - before for before, after in pairwise(turns)) <= 2 * CALLBACKS_PER_ITERATION


def test_callback_of_a_read_that_raises_harms_nobody(cluster: Cluster) -> None:
    site = cluster.add("m1:7000", ("m1:7000",))
    cluster.wait(0.05)

    def fail(is_proven: bool) -> None:
        raise KeyError("a bug")

    async def ask() -> None:
        site.log.read_barrier(fail)

    cluster.run(ask(), site)
    cluster.wait(0.1)
    assert cluster.run(read(site), site) is True
