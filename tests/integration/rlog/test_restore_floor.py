"""Logs that lost their newest entries and go on: nobody is given what others were given before."""

import asyncio
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from protocol.support.library_logging import silence_logging
from rlog.client.requests import Refusal
from rlog.kv.messages import Change
from tests.support.clusters import Cluster, running_cluster, wait_for
from tests.support.standalone_log import LoneLog, running_log

STARTS = 3  # of the first life, each an election more than the second one has


@pytest.fixture
def three(tmp_path: Path) -> Iterator[LoneLog]:
    silence_logging()
    with running_log(3, tmp_path / "log") as lone:
        yield lone


@pytest.fixture
def one(tmp_path: Path) -> Iterator[LoneLog]:
    silence_logging()
    with running_log(1, tmp_path / "log") as lone:
        yield lone


def restore(lone: LoneLog, backup: str) -> None:
    """Let the only member lose its disk, and begin with a backup."""
    address = lone.addresses[0]
    lone.members[0].kill()
    shutil.rmtree(lone.data_dir(address))
    words = ("--data-dir", str(lone.data_dir(address)), "--listen", address)
    lone.do("log", "restore", backup, *words)
    lone.members[0].start()
    lone.settle()


def are_level(lone: LoneLog) -> bool:
    return len({view["applied"] for view in lone.ask("log", "status")}) == 1


@pytest.mark.long
def test_recovered_member_that_was_behind_gives_no_number_twice(three: LoneLog) -> None:
    lead = three.leader()
    place = next(place for place, each in enumerate(three.members) if each is not lead)
    survivor, address = three.members[place], three.addresses[place]
    three.do("state", "put", "shop", "a", "apples")
    epoch = three.do("journal", "claim", "shop", "events").strip()
    wait_for(lambda: are_level(three), "all to hold the same")
    survivor.kill()
    token = three.do("state", "acquire", "shop", "lead", "--holder", "first").strip()
    version = three.do("state", "put", "shop", "b", "pears")
    position = three.do("journal", "append", "shop", "events", "lost", "--epoch", epoch)
    for member in three.members:
        member.kill()
    sure = ("--voters", address, "--i-know-that-data-may-be-lost")
    three.do("log", "recover", "--data-dir", str(three.data_dir(address)), *sure)
    survivor.start()
    three.settle(address)
    late = three.quorate("state", "put", "shop", "b", "late", "--held", f"lead:{token}")
    assert (late.returncode, "FENCED" in late.stderr) == (1, True)
    late = three.quorate("journal", "append", "shop", "events", "late", "--epoch", epoch)
    assert (late.returncode, "FENCED" in late.stderr) == (1, True)
    assert int(three.do("state", "acquire", "shop", "lead", "--holder", "other")) > int(token)
    assert int(three.do("state", "put", "shop", "b", "plums")) > int(version)
    epoch = three.do("journal", "claim", "shop", "events").strip()
    told = three.do("journal", "append", "shop", "events", "kept", "--epoch", epoch)
    assert int(told) > int(position)


def test_restore_puts_no_holder_of_before_back_in_charge(one: LoneLog, tmp_path: Path) -> None:
    """Neither who held the lease when the log was copied, nor who did when it was lost."""
    backup = str(tmp_path / "backup")

    async def run() -> None:
        async with one.connect() as log:
            space = log.space("s")
            first = await space.acquire("lead", "first", 3600)
            await asyncio.to_thread(one.do, "log", "backup", "-o", backup)
            await space.release(first)
            second = await space.acquire("lead", "second", 3600)
            await asyncio.to_thread(restore, one, backup)
            for held in (first, second):
                with pytest.raises(Refusal, match="FENCED"):
                    await space.transact((Change("k", b"late"),), (), (held,))
            third = await space.acquire("lead", "first", 3600)
            assert third.token > second.token

    asyncio.run(run())


@pytest.mark.long
def test_client_goes_on_when_its_log_is_restored_twice_from_one_backup(
    one: LoneLog, tmp_path: Path
) -> None:
    backup = str(tmp_path / "backup")
    one.do("log", "backup", "-o", backup)

    async def run() -> None:
        async with one.connect() as log:
            space = log.space("s")
            await asyncio.to_thread(restore, one, backup)
            for _ in range(STARTS):
                one.members[0].kill()
                one.members[0].start()
                first = await space.store("k", b"first")
            await asyncio.to_thread(restore, one, backup)
            assert await space.store("k", b"second") > first

    asyncio.run(run())


@pytest.mark.long
def test_agents_follow_masters_that_are_restored_twice_from_one_backup(tmp_path: Path) -> None:
    with running_cluster(1, 1, tmp_path / "cluster") as cluster:
        backup = str(tmp_path / "backup")
        assert cluster.quorate("log", "backup", "-o", backup).returncode == 0
        restore_master(cluster, backup)
        for _ in range(STARTS):
            cluster.embedded.masters[0].kill()
            cluster.settle()
        restore_master(cluster, backup)
        ran = cluster.quorate("run", "--name", "new", "--", "echo", "works")
        assert (ran.returncode, "works" in ran.stdout) == (0, True), ran.stderr


def restore_master(cluster: Cluster, backup: str) -> None:
    """Let the only master lose its disk, begin with a backup, and find its agent."""
    master, address = cluster.embedded.masters[0], cluster.embedded.addresses[0]
    directory = cluster.embedded.directory / master.name
    master.kill()
    shutil.rmtree(directory)
    words = ("--data-dir", str(directory), "--listen", address)
    told = cluster.quorate("log", "restore", backup, *words)
    assert told.returncode == 0, told.stderr
    cluster.settle()
