"""Masters changed on both sides of a division: one configuration wins, a step from the last."""

import asyncio
import contextlib
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import pytest

from protocol.messages.operator import AddMaster, Done, RemoveMaster
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import identify, query_all_masters
from quorate.cli.dev.processes import Child, stop_all
from quorate.cli.target import Target
from rlog.raft.membership import CONFIGURATION, kind_of, members_of
from rlog.storage.readonly import open_readonly
from tests.faults.harness.cluster import DEADLINE_S, IS_WHOLE, play, until, until_answered
from tests.faults.harness.networks import Net, network

MASTERS = 3
NEWCOMER = "10.77.0.9:7000"  # is not there yet

Members = tuple[tuple[str, ...], tuple[str, ...]]  # voters and learners


class Apart:
    """Masters on hosts of their own."""

    def __init__(self, net: Net, directory: Path) -> None:
        self.net, self.directory = net, directory
        self.addresses = tuple(f"{address}:7000" for address in net.addresses)
        self.children = [self._start(place) for place in range(MASTERS)]

    def _start(self, place: int) -> Child:
        words = [
            *("--listen", self.addresses[place], "--peers", ",".join(self.addresses)),
            *("--data-dir", str(self.directory / str(place)), "--insecure"),
        ]
        child = Child(str(place), "master", words, self.directory / f"{place}.log")
        with self.net.inside(place):
            child.start()
        return child

    async def leader(self) -> int:
        """Return the place of the one that leads, once all answer, and any two could go on."""
        found: list[int] = []
        await until(self._are_whole, "all masters count")

        async def is_led() -> bool:
            views = await query_all_masters(Target(self.addresses, is_insecure=True))
            led = [self.addresses.index(view.address) for view in views if view.role == "leader"]
            found.extend(led if all(view.is_reachable for view in views) else ())
            return bool(found)

        with self.net.inside(0):
            await until_answered(is_led, "a master leads")
        return found[0]

    def _are_whole(self) -> bool:
        return all(IS_WHOLE in child.tail(1000) for child in self.children)

    def configurations(self, place: int, *, is_all: bool = False) -> list[Members]:
        """Return all that a master knows to be committed, or holds, in their order."""
        with open_readonly(str(self.directory / str(place))) as archive:
            last = archive.summary.last if is_all else archive.committed
            entries = archive.entries(1, last)
            changes = [e.command for e in entries if kind_of(e.command) == CONFIGURATION]
            return [(archive.summary.initial_voters, ()), *map(members_of, changes)]


@pytest.fixture
def apart(tmp_path: Path) -> Iterator[Apart]:
    with network(MASTERS, Net) as net:
        masters = Apart(net, tmp_path)
        try:
            yield masters
        finally:
            print(*(child.tail() for child in masters.children), sep="\n")
            stop_all(masters.children)


def test_of_changes_on_both_sides_of_a_division_one_wins(apart: Apart) -> None:
    async def scene() -> None:
        old = await apart.leader()
        rest = [place for place in range(MASTERS) if place != old]
        identity = identify(Target((), is_insecure=True))
        with apart.net.inside(old):
            there = await OperatorClient.connect_agent(apart.addresses[old], identity, DEADLINE_S)
        apart.net.part([pair for place in rest for pair in ((place, old), (old, place))])
        removing = asyncio.create_task(there.ask(RemoveMaster(address=apart.addresses[rest[0]])))
        with apart.net.inside(rest[0]):
            others = tuple(apart.addresses[place] for place in rest)
            here = await OperatorClient.connect(others, identity, DEADLINE_S)
            assert isinstance(await here.ask(AddMaster(address=NEWCOMER), DEADLINE_S), Done)
            await here.close()
        print(f"the old leader holds {apart.configurations(old, is_all=True)}")
        assert not removing.done()
        removing.cancel()
        await there.close()
        apart.net.heal()
        won = apart.configurations(rest[0], is_all=True)
        assert won[-1] == (tuple(sorted(apart.addresses)), (NEWCOMER,))
        await until(lambda: apart.configurations(old) == won, "the old leader follows")
        assert all(len(set(a[0]) ^ set(b[0])) <= 1 for a, b in pairwise(won))
        with contextlib.suppress(asyncio.CancelledError):
            await removing

    play(scene())
