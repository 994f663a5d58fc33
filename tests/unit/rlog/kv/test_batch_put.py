"""Values stored together: the same comes of them as of a transaction of as many changes."""

import random
from typing import Any

import pytest

from protocol.support.decision import Refused
from rlog.client.consistent_read import changes_of, items_of
from rlog.core.digest import digest_of
from rlog.kv import batch_put, leases, transactions
from rlog.kv.commands import apply
from rlog.kv.invariants import check
from rlog.kv.messages import (
    AcquireLease,
    Change,
    Changes,
    Fetch,
    Fetched,
    ReadChanges,
    Store,
    Transact,
)
from rlog.kv.packed import pack, pack_names
from rlog.kv.reads import view
from rlog.kv.records import SECOND_NS, SpaceLimits, SpaceReason, Spaces

LIMITS = SpaceLimits(
    keys_max=6,
    bytes_max=60,
    value_bytes_max=20,
    transaction_bytes_max=30,
    changes_max=4,
    name_chars_max=8,
)


def fold(spaces: Spaces, found: Any) -> Any:
    """Return the revision, or why nothing happened."""
    if isinstance(found, Refused):
        return found.reason, found.text
    for event in found[0]:
        apply(spaces, event)
        check(spaces)
    return found[1]


def store(spaces: Spaces, pairs: dict[str, bytes], token: str = "") -> Any:
    call = Store(1, "s", token, pack_names(pairs), pack(tuple(pairs.values())))
    return fold(spaces, batch_put.decide_store(spaces, call, "p", LIMITS))


def transact(spaces: Spaces, pairs: dict[str, bytes], token: str = "") -> Any:
    call = Transact(1, "s", token, changes=tuple(Change(*pair) for pair in pairs.items()))
    return fold(spaces, transactions.decide_transact(spaces, call, "p", LIMITS))


def content(spaces: Spaces) -> tuple[list[Any], list[Any], int]:
    """Return what readers and watchers are told, and what is counted."""
    space = spaces.by_name.get("s")
    if space is None:
        return [], [], 0
    fetched = view(spaces, Fetch(1, "s", pack_names(sorted(space.items))), "p")
    told = view(spaces, ReadChanges(1, "s", "", space.compacted), "p")
    assert isinstance(fetched, Fetched)
    assert isinstance(told, Changes)
    revisions = [(each.number, changes_of(each)) for each in told.revisions]
    return sorted(map(repr, items_of(fetched))), revisions, space.size_bytes


@pytest.mark.parametrize("seed", range(20))
def test_stores_do_what_changes_do(seed: int) -> None:
    rng = random.Random(seed)
    columns, rows = Spaces(), Spaces()
    names = ["a", "b", "c", "ü", "dd", "e", "f", "", "much too long", "\t"]
    for spaces in (columns, rows):
        call = AcquireLease(1, "s", "lead", "me", SECOND_NS)
        fold(spaces, leases.decide_acquire(spaces, call, "p", LIMITS))
        leased = Transact(1, "s", changes=(Change("a", b"v", lease="lead"),))
        fold(spaces, transactions.decide_transact(spaces, leased, "p", LIMITS))
    for number in range(60):
        usual = rng.sample(names[:7], rng.randint(1, 4))
        keys = usual if rng.random() < 0.9 else rng.sample(names, rng.randint(1, 6))
        pairs = {key: rng.randbytes(rng.choice((0, 3, 9, 21))) for key in keys}
        token = rng.choice(("", f"t{number}", f"t{number - 1}"))
        assert store(columns, pairs, token) == transact(rows, pairs, token)
        assert content(columns) == content(rows)


def test_keys_and_values_that_do_not_match_change_nothing() -> None:
    spaces = Spaces()
    call = Store(1, "s", "", "a\nb", pack([b"1"]))
    found = batch_put.decide_store(spaces, call, "p", LIMITS)
    assert isinstance(found, Refused)
    assert (found.reason, found.text) == (SpaceReason.BAD_NAME, "2 keys do not match 1 values")


def test_a_key_stored_twice_at_once_is_refused() -> None:
    found = batch_put.decide_store(
        Spaces(), Store(1, "s", "", "a\na", pack([b"1", b"2"])), "p", LIMITS
    )
    assert isinstance(found, Refused)
    assert found.reason is SpaceReason.CONFLICT


def test_watcher_of_a_prefix_is_told_of_its_keys_alone() -> None:
    spaces = Spaces()
    store(spaces, {"x/1": b"1", "y/1": b"2", "x/2": b"3"})
    store(spaces, {"y/2": b"4"})
    told = view(spaces, ReadChanges(1, "s", "x/", 0), "p")
    assert isinstance(told, Changes)
    assert [(each.number, each.keys, each.values) for each in told.revisions] == [
        (1, ("x/1", "x/2"), (b"1", b"3"))
    ]
    assert told.revision == 2


def test_stored_state_has_the_digest_of_who_loads_it() -> None:
    one, other = Spaces(), Spaces()
    for spaces in (one, other):
        store(spaces, {"a": b"1", "b": b"2"})
    assert digest_of(one) == digest_of(other)
