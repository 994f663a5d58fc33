"""Tokens: a request that is told again is known, and what that takes is bounded."""

from dataclasses import replace

import pytest

from protocol.support.decision import Refused
from rlog.kv import transactions
from rlog.kv.commands import ChangeSpace, decide
from rlog.kv.messages import (
    Change,
    ClaimJournal,
    Condition,
    RemoveSpace,
    SpaceChanged,
    Store,
    Transact,
    Transacted,
)
from rlog.kv.packed import pack
from rlog.kv.records import (
    SPACELESS_PRINCIPALS_MAX,
    TOKEN_CHARS_MAX,
    TOKENS_EVICTED,
    TOKENS_MAX,
    Space,
    SpaceReason,
    Spaces,
)
from tests.unit.rlog.kv.harness import House


def test_transaction_told_again_is_answered_as_before(house: House) -> None:
    once = Transact(1, "s", "token", (Condition("a", 0),), changes=(Change("a", b"1"),))
    assert house.transact(once) == 1
    house.store("b")
    assert house.transact(once) == 1
    assert house.fetch("a") == {"a": (b"1", 1)}


@pytest.mark.parametrize("maker", ["p", "q"])
def test_request_told_again_is_known_though_its_space_is_gone(house: House, maker: str) -> None:
    """What others have stored there since, they keep."""
    once = Transact(1, "s", "first", changes=(Change("a", b"1"),))
    removal = ChangeSpace("p", RemoveSpace(2, "s", "second"))
    assert house.transact(once) == 1
    house.do(removal)
    assert house.transact(once) == 1
    assert "s" not in house.spaces.by_name
    assert isinstance(house.transact(replace(once, token="third"), maker), int)
    assert house.do(removal) == Transacted(2)
    assert list(house.spaces.by_name["s"].items) == ["a"]


def test_tokens_of_an_older_snapshot_are_known(house: House) -> None:
    """Each space had its own."""
    space = Space("p", 7, compacted=7, tokens={"once": 5})
    house.spaces = Spaces({"s": space})
    house.fold()
    assert house.transact(Transact(1, "s", "once", changes=(Change("a"),))) == 5
    assert space.tokens == {}


@pytest.mark.parametrize("token", ["t" * (TOKEN_CHARS_MAX + 1), "\N{GRINNING FACE}"])
def test_token_that_takes_much_room_is_refused(house: House, token: str) -> None:
    house.store("a")
    assert house.transact(Transact(1, "s", token)) is SpaceReason.BAD_NAME
    for call in (
        Store(1, "s", token, "a", pack([b"v"])),
        RemoveSpace(1, "s", token),
        ClaimJournal(1, "s", token, "j", "w"),
    ):
        refused = decide(house.spaces, ChangeSpace("p", call), 0, house.limits)
        assert isinstance(refused, Refused)
        assert refused.reason is SpaceReason.BAD_NAME


def test_long_token_of_an_older_log_is_not_kept(house: House) -> None:
    house.store("a")
    house.fold(SpaceChanged("s", "t" * 512))
    assert house.spaces.answered == {}


def test_principals_without_spaces_are_forgotten_oldest_first(house: House) -> None:
    for number in range(SPACELESS_PRINCIPALS_MAX + 2):
        house.transact(Transact(1, "s", "one", changes=(Change("a"),)), f"p{number}")
        house.do(ChangeSpace(f"p{number}", RemoveSpace(2, "s", "two")))
    answered = house.spaces.answered
    assert (len(answered), next(iter(answered))) == (SPACELESS_PRINCIPALS_MAX, "p2")


def test_tokens_of_all_spaces_are_forgotten_oldest_first(house: House) -> None:
    house.transact(Transact(1, "t", changes=(Change("a"),)))
    house.store("a")
    for number in range(TOKENS_MAX + 1):
        transactions.apply_changed(house.spaces, SpaceChanged("st"[number % 2], f"t{number}"))
    house.fold()
    tokens = house.spaces.answered["p"]
    kept = TOKENS_MAX + 1 - TOKENS_EVICTED
    oldest, forgotten = f"t{TOKENS_EVICTED}", f"t{TOKENS_EVICTED - 1}"
    assert (len(tokens), next(iter(tokens)), forgotten in tokens) == (kept, oldest, False)
