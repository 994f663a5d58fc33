"""Members of a log whose disks fail under them: they end, and the others go on with everything."""

import asyncio
import contextlib
import itertools
from collections.abc import Iterator
from pathlib import Path

import pytest

from protocol.support.library_logging import silence_logging
from quorate.cli.dev.processes import stop_all
from rlog.client import StateClient
from tests.faults.harness.cluster import until
from tests.faults.harness.shim import failing_disk
from tests.support.effort import effort
from tests.support.standalone_log import LoneLog

MEMBERS = 3
MORE = 20  # steps after each fault


class Frail:
    """A log of which each member's disk fails when it is told to."""

    def __init__(self, log: LoneLog) -> None:
        self.log = log
        self.failing = {address: log.directory / f"failing-{address}" for address in log.addresses}

    def start(self, monkeypatch: pytest.MonkeyPatch, library: Path) -> None:
        for address, child in zip(self.log.addresses, self.log.members, strict=True):
            with monkeypatch.context() as patch:
                patch.setenv("LD_PRELOAD", str(library))
                patch.setenv("FAILING", str(self.failing[address]))
                child.start()
        self.log.settle()


@pytest.fixture
def frail(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Frail]:
    silence_logging()
    made = Frail(LoneLog(MEMBERS, tmp_path / "log"))
    try:
        made.start(monkeypatch, failing_disk(tmp_path))
        yield made
        print(made.log.tails())
    finally:
        stop_all(made.log.members)


class Counter:
    """Counts in the log, each step from the last; remembers what was acknowledged."""

    def __init__(self, space: StateClient) -> None:
        self._space = space
        self.acknowledged = 0

    async def run(self) -> None:
        for number in itertools.count(1):
            await self._space.store("count", b"%d" % number)
            self.acknowledged = number

    async def more(self) -> None:
        """Return when it has gone on for some steps."""
        wanted = self.acknowledged + MORE
        await until(lambda: self.acknowledged >= wanted, "it counts on")


@pytest.mark.parametrize("is_leading", [True, False], ids=["leader", "follower"])
@pytest.mark.parametrize("call", effort(["fdatasync"], ["fdatasync", "pwrite", "short"]))
def test_member_whose_disk_fails_ends_and_the_others_go_on(
    frail: Frail, call: str, is_leading: bool
) -> None:
    log = frail.log
    leader = log.leader()
    victim = leader if is_leading else next(each for each in log.members if each is not leader)
    address = log.addresses[log.members.index(victim)]

    async def scene() -> None:
        async with log.connect() as connection:
            counter = Counter(connection.space("s"))
            counting = asyncio.create_task(counter.run())
            await counter.more()
            frail.failing[address].write_text(call)
            await until(lambda: not victim.is_running, "the member with the failing disk ends")
            await counter.more()
            frail.failing[address].unlink()
            victim.start()
            await counter.more()
            counting.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await counting
            items = await connection.space("s").fetch("count")
            assert int(items["count"].value) >= counter.acknowledged

    asyncio.run(scene())
    said = [line for line in victim.log.read_text().splitlines() if line.startswith("quorate ")]
    assert len(said) == 1
    assert str(log.data_dir(address)) in said[0]
    other = next(each for each in log.members if each is not victim)
    other.kill()  # the rest is a majority only with the one that failed, which holds everything
    log.settle()
