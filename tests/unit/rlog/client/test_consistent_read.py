"""Reads that need several answers, and what follows them: one moment, whoever writes meanwhile."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from typing import Any, cast

import pytest

from rlog.client import Refusal, StateClient
from rlog.client.consistent_read import ATTEMPTS_MAX
from rlog.client.requests import RequestClient
from rlog.kv import reads as views
from rlog.kv.messages import Change, ListNames, Transact
from rlog.kv.watch_history import HISTORY_MAX
from tests.unit.rlog.client.fake_leader import SpaceLeader
from tests.unit.rlog.virtual_loop import VirtualLoop

KEYS = [f"{first}{second}" for first in "xy" for second in "abcdef"]
Kept = dict[str, tuple[bytes, int]]


class Witness(SpaceLeader):
    """Remembers what the space was at each revision."""

    def __init__(self) -> None:
        super().__init__()
        self.kept: dict[int, Kept] = {0: {}}
        self.before_answer: Callable[[Any], None] = lambda request: None

    def answer(self, request: Any) -> Any:
        self.before_answer(request)
        answer = super().answer(request)
        space = self.spaces.by_name.get("s")
        if space is not None:
            there = {key: (each.value, each.version) for key, each in space.items.items()}
            self.kept.setdefault(space.revision, there)
        return answer

    def overrun(self, request: Any) -> None:
        """Write more than is kept."""
        self.before_answer = lambda request: None
        for _ in range(HISTORY_MAX + 1):
            self.answer(change(Change("xa", b"often")))
        self.before_answer = self.overrun


def change(*changes: Change) -> Any:
    return Transact(1, "s", changes=changes)


def play(act: Callable[[Witness, StateClient], Awaitable[None]]) -> None:
    async def main() -> None:
        leader = Witness()
        await act(leader, StateClient(cast(RequestClient, leader), "s"))

    loop = VirtualLoop()
    try:
        loop.run_until_complete(main())
    finally:
        loop.run_until_complete(loop.shutdown_asyncgens())
        loop.close()


@pytest.fixture(autouse=True)
def small_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(views, "NAMES_MAX", 2)
    monkeypatch.setattr(views, "KEYS_MAX", 3)


async def write(keeper: StateClient, rng: random.Random, times: int) -> None:
    """Change some keys at once, time after time; now and then begin with nothing."""
    for number in range(times):
        keys = rng.sample(KEYS, rng.choice((1, 2, 5)))
        made = [Change(key, b"%d" % number, is_expunged=rng.random() < 0.3) for key in keys]
        await keeper.transact(made)
        if rng.random() < 0.02:
            await keeper.remove_space()
        for _ in range(rng.randrange(4)):
            await asyncio.sleep(0)


@pytest.mark.parametrize("seed", range(10))
def test_what_is_read_was_there_at_one_moment(seed: int) -> None:
    rng = random.Random(seed)

    async def act(leader: Witness, keeper: StateClient) -> None:
        writing = asyncio.create_task(write(keeper, rng, 400))
        reads = 0
        while not writing.done():
            prefix = rng.choice(("", "x"))
            begun = len(leader.kept)
            picture = await keeper.read(prefix)
            names = await keeper.names(prefix)
            found = await keeper.fetch(*KEYS)
            then = leader.kept[picture.revision]
            assert {key: (item.value, item.version) for key, item in picture.items.items()} == {
                key: kept for key, kept in then.items() if key.startswith(prefix)
            }
            since = [{}, *list(leader.kept.values())[begun - 1 :]]
            assert names in [
                sorted(key for key in kept if key.startswith(prefix)) for kept in since
            ]
            assert {key: (item.value, item.version) for key, item in found.items()} in since
            reads += 1
        assert reads > 10
        await writing

    play(act)


def test_read_is_given_up_when_more_is_written_than_is_kept() -> None:
    async def act(leader: Witness, keeper: StateClient) -> None:
        await keeper.transact([Change(key, b"") for key in KEYS])
        leader.before_answer = leader.overrun
        with pytest.raises(Refusal, match="COMPACTED"):
            await keeper.names()
        assert leader.asked.count(ListNames) == 2 * ATTEMPTS_MAX
        assert len(await keeper.fetch("xa", "xb")) == 2  # in one answer

    play(act)


@pytest.mark.parametrize("seed", range(10))
def test_who_follows_has_what_the_space_has(seed: int) -> None:
    """Over removals of the space, and when more was written than is kept."""
    rng = random.Random(seed)

    async def act(leader: Witness, keeper: StateClient) -> None:
        writing = asyncio.create_task(write(keeper, rng, 200))
        known: dict[str, bytes] = {}
        numbers = []
        async for revision in keeper.follow("x"):
            numbers.append(revision.number)
            for each in revision.changes:
                known.pop(each.key, None)
                if not each.is_expunged:
                    known[each.key] = each.value
            if rng.random() < 0.05:
                leader.overrun(None)
                leader.before_answer = lambda request: None
            if known.get("xa") == b"last":
                break
            if writing.done():
                await keeper.store("xa", b"last")
        await writing
        there = leader.spaces.by_name["s"].items
        assert known == {key: each.value for key, each in there.items() if key.startswith("x")}
        assert numbers == sorted(set(numbers))

    play(act)


def test_who_follows_what_is_not_there_yet_is_told_so_first() -> None:
    async def act(leader: Witness, keeper: StateClient) -> None:
        following = keeper.follow()
        first = await anext(following)
        assert (first.number, first.changes) == (0, ())
        await keeper.store("a", b"1")
        assert [each.key for each in (await anext(following)).changes] == ["a"]

    play(act)
