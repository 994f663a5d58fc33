"""What a principal may have the log do in a time: all that is in a request counts."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

import pytest
from structlog.testing import capture_logs

from rlog.kv.messages import (
    AcquireLease,
    AppendRecords,
    Change,
    Condition,
    Fetch,
    Fetched,
    Leased,
    ListNames,
    Names,
    SpaceRefused,
    SpaceRequest,
    Store,
    Transact,
    Transacted,
)
from rlog.kv.packed import pack, pack_names
from rlog.kv.reads import LISTED_KEYS_PER_OPERATION
from rlog.kv.records import Space, Spaces, Stored
from rlog.server.kv_handlers import SpaceReceiver
from rlog.server.rate_limit import BURST_S, OPERATION_BYTES, count_changed, count_read
from tests.unit.rlog.server.test_watches import Leader, Link
from tests.unit.rlog.virtual_loop import VirtualLoop

REQUESTS_PER_S, OPERATIONS_PER_S = 50, 100
GROUP = OPERATIONS_PER_S  # puts that take a second's allowance


def play(act: Callable[[Leader], Coroutine[Any, Any, None]], spaces: Spaces | None = None) -> None:
    async def run() -> None:
        leader = Leader(spaces or Spaces())
        rates = (REQUESTS_PER_S, OPERATIONS_PER_S)
        leader.receiver = SpaceReceiver(leader.submit, leader.query, leader.say, *rates)
        await act(leader)

    loop = VirtualLoop()
    try:
        loop.run_until_complete(run())
    finally:
        loop.close()


def store(number: int, keys: int = GROUP) -> Store:
    names = pack_names(f"{each}" for each in range(keys))
    return Store(number, "s", f"t{number}", names, pack([b"v"] * keys))


def test_puts_that_came_in_groups_are_answered_at_the_rate_of_their_number() -> None:
    async def act(leader: Leader) -> None:
        link, answered = Link(), []
        for number in range(BURST_S + 3):
            leader.ask(link, store(number))
        for _ in range(3):
            answered.append([each.call for each in link.told if isinstance(each, Transacted)])
            await asyncio.sleep(1.01)
        assert answered == [[0, 1], [0, 1, 2, 3], [0, 1, 2, 3]]
        refused = [each for each in link.told if isinstance(each, SpaceRefused)]
        assert [(each.call, each.reason) for each in refused] == [(4, "OVER_RATE")]

    play(act)


def test_who_asks_for_much_keeps_nobody_else_waiting() -> None:
    async def act(leader: Leader) -> None:
        noisy, quiet = Link("p"), Link("q")
        for number in range(100):
            leader.ask(noisy, store(number))
        leader.ask(quiet, Store(1, "t", "t", "k", pack([b"v"])))
        assert quiet.told == [Transacted(1, 1)]

    play(act)


def test_operators_hear_once_in_a_while_who_is_slowed_down() -> None:
    async def act(leader: Leader) -> None:
        for number in range(100):
            leader.ask(Link("noisy"), store(number))
        leader.ask(Link("quiet"), Store(1, "t", "t", "k", pack([b"v"])))

    with capture_logs() as told:
        play(act)
    assert [line["principal"] for line in told] == ["noisy"]


def test_lease_is_kept_by_who_owes_much() -> None:
    async def act(leader: Leader) -> None:
        link = Link()
        for number in range(100):
            leader.ask(link, store(number))
        leader.ask(link, AcquireLease(1, "s", "lead", "me", 1_000_000_000))
        assert isinstance(link.told[-1], Leased)

    play(act)


@pytest.mark.parametrize(
    ("change", "operations"),
    [
        (store(1, 7), 7),
        (Transact(changes=(Change("a"), Change("b"))), 2),
        (Transact(changes=(Change("a"),), conditions=(Condition("a", 1),)), 1),
        (AppendRecords(records=pack([b"one", b"two", b"three"])), 3),
        (AppendRecords(), 1),
    ],
)
def test_change_counts_for_all_that_is_in_it(change: SpaceRequest, operations: int) -> None:
    assert count_changed(change, 100) == operations
    assert count_changed(change, 100 * OPERATION_BYTES) == 100


def test_fetch_counts_for_the_keys_that_were_looked_for() -> None:
    """Those for which an answer has no room are asked for again."""
    answer = Fetched(1, considered=64)
    assert count_read(answer, 100) == 64
    assert count_read(answer, 100 * OPERATION_BYTES) == 100


def test_reads_that_came_in_groups_are_answered_at_the_rate_of_their_number() -> None:
    async def act(leader: Leader) -> None:
        link, names = Link(), pack_names(f"{each}" for each in range(GROUP))
        for number in range(BURST_S + 1):
            leader.ask(link, Fetch(number, "s", names))
        assert [each.call for each in link.told] == [0, 1]
        await asyncio.sleep(1.01)
        assert [each.call for each in link.told] == [0, 1, 2]

    play(act)


def test_names_of_a_big_space_count_for_several_requests() -> None:
    """Each page is looked for among all keys, which keeps everybody else waiting."""
    keys = {f"{number}": Stored(b"", 1) for number in range(9 * LISTED_KEYS_PER_OPERATION)}

    async def act(leader: Leader) -> None:
        link = Link()
        for number in range(REQUESTS_PER_S):
            leader.ask(link, ListNames(number + 1, "s"))
        assert sum(isinstance(each, Names) for each in link.told) < REQUESTS_PER_S // 2

    play(act, Spaces({"s": Space("p", items=keys)}))
