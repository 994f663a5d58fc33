"""Notices in virtual time: what an operator is told of a member, and how often."""

import asyncio
import random
from dataclasses import dataclass
from typing import Any, cast

from structlog.testing import capture_logs

from quorate.testing.loop import VirtualLoop
from rlog.admin.membership_log import BACKLOG_MIN, PROGRESS_INTERVAL_S, MembershipLogger
from rlog.config import LogConfig
from rlog.raft.membership import Configuration
from rlog.raft.node import Raft

CONFIG = LogConfig("m1:7000", ("m1:7000",), "")


@dataclass
class Member:
    """What notices look at."""

    applied: int = 0
    committed: int = 0
    name: str = "m1:7000"
    leader: str = "m1:7000"
    cluster_id: str = "id"
    is_removed: bool = False
    is_recovering: bool = False
    bootstrap_conflict: tuple[str, tuple[str, ...]] | None = None
    configuration: Configuration = Configuration(0, ("m1:7000",))  # noqa: RUF009 – frozen


async def fold(member: Member, notices: MembershipLogger, seconds: int, per_s: int) -> None:
    for _ in range(seconds):
        await asyncio.sleep(1.0)
        member.applied = min(member.committed, member.applied + per_s)
        notices.log_changes(cast(Raft, member))


def told(member: Member, seconds: int, per_s: int) -> list[dict[str, Any]]:
    """Return what is said of a member that folds so many entries a second."""
    loop, notices = VirtualLoop(random.Random(1)), MembershipLogger(CONFIG)
    try:
        notices.begin(cast(Raft, member))
        with capture_logs() as lines:
            loop.run_until_complete(fold(member, notices, seconds, per_s))
    finally:
        loop.close()
    return [dict(line) for line in lines]


def test_member_that_folds_for_long_says_how_far_it_is() -> None:
    lines = told(Member(committed=5_000_000), 60, 100_000)
    assert [line["event"] for line in lines] == ["replaying the log"] * 4
    assert [line["left"] for line in lines] == [3_900_000, 2_900_000, 1_900_000, 900_000]
    assert {line["of"] for line in lines} == {5_000_000}


def test_member_that_is_nearly_there_says_nothing() -> None:
    assert told(Member(committed=BACKLOG_MIN - 1), int(3 * PROGRESS_INTERVAL_S), 1) == []


def test_member_whose_disk_went_back_says_so_once_and_when_it_is_filled() -> None:
    member, notices = Member(), MembershipLogger(CONFIG)
    notices.begin(cast(Raft, member))
    with capture_logs() as lines:
        for member.is_recovering in (False, True, True, False, False):
            notices.log_changes(cast(Raft, member))
    assert [line["log_level"] for line in lines] == ["error", "info"]
    assert "is an older copy" in lines[0]["event"]


def test_member_says_once_of_each_other_that_it_was_told_of_other_voters() -> None:
    member, notices = Member(), MembershipLogger(CONFIG)
    notices.begin(cast(Raft, member))
    with capture_logs() as lines:
        for name in ("m2:7000", "m3:7000") * 3:  # they ask for votes in turns
            member.bootstrap_conflict = (name, ("m1:7000", name))
            notices.log_changes(cast(Raft, member))
    told = [("error", "m1:7000,m2:7000"), ("error", "m1:7000,m3:7000")]
    assert [(line["log_level"], line["theirs"]) for line in lines] == told


def begun(noun: str) -> str:
    """Return what a member that belongs to nobody says at its start."""
    config = LogConfig("m1:7000", (), "", join=("m2:7000",), noun=noun)
    member = Member(cluster_id="", configuration=Configuration(0, ()))
    with capture_logs() as lines:
        MembershipLogger(config).begin(cast(Raft, member))
    [line] = lines
    return str(line["event"])


def test_members_are_called_what_they_are() -> None:
    assert begun("master").startswith("this master is not part of a cluster yet")
    assert begun("member").startswith("this member is not part of a log yet")
