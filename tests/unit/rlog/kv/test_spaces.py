"""Spaces: what is stored under which conditions, who holds what, what watchers are told."""

import random
from dataclasses import replace
from typing import Any

import pytest

from protocol.support.decision import Refused
from rlog.client.consistent_read import items_of
from rlog.kv import leases, transactions
from rlog.kv.commands import ChangeSpace
from rlog.kv.messages import (
    Change,
    Changes,
    Condition,
    DescribeSpace,
    Fence,
    Fetch,
    Fetched,
    LeaseEnded,
    ListNames,
    Names,
    ReadChanges,
    ReleaseLease,
    RemoveSpace,
    RenewLease,
    SpaceDescribed,
    SpaceRemoved,
    Transact,
)
from rlog.kv.packed import pack_names
from rlog.kv.reads import BYTES_MAX, NAMES_MAX, view
from rlog.kv.records import SECOND_NS, SpaceLimits, SpaceReason
from rlog.kv.watch_history import HISTORY_MAX
from tests.unit.rlog.kv.harness import House


def test_stored_value_has_the_revision_that_wrote_it(house: House) -> None:
    assert [house.store("a", b"1"), house.store("b", b"2"), house.store("a", b"3")] == [1, 2, 3]
    assert house.fetch("a", "b", "c") == {"a": (b"3", 3), "b": (b"2", 2)}


@pytest.mark.parametrize(("version", "outcome"), [(0, 1), (1, SpaceReason.CONFLICT)])
def test_condition_on_a_key_that_is_not_there(
    house: House, version: int, outcome: int | SpaceReason
) -> None:
    assert house.store("a", conditions=(Condition("a", version),)) == outcome


def test_all_changes_happen_or_none(house: House) -> None:
    house.store("a", b"1")
    both = (Change("a", b"2"), Change("b", b"2"))
    stale = Transact(1, "s", conditions=(Condition("a", 9),), changes=both)
    assert house.transact(stale) is SpaceReason.CONFLICT
    assert house.fetch("a", "b") == {"a": (b"1", 1)}
    assert house.transact(replace(stale, conditions=(Condition("a", 1),))) == 2
    assert house.fetch("a", "b") == {"a": (b"2", 2), "b": (b"2", 2)}


def test_key_changed_twice_at_once_is_refused(house: House) -> None:
    twice = Transact(1, "s", changes=(Change("a", b"1"), Change("a", is_expunged=True)))
    assert house.transact(twice) is SpaceReason.CONFLICT


def test_expunged_key_is_gone_and_its_versions_are_not_reused(house: House) -> None:
    house.store("a")
    assert house.transact(Transact(1, "s", changes=(Change("a", is_expunged=True),))) == 2
    assert house.fetch("a") == {}
    assert house.store("a", conditions=(Condition("a", 0),)) == 3


def test_space_is_its_owners_alone(house: House) -> None:
    house.store("a")
    change = Transact(1, "s", changes=(Change("a", b"mine"),))
    assert house.transact(change, "q") is SpaceReason.OTHER_OWNER
    for request in (Fetch(1, "s", "a"), ListNames(1, "s"), ReadChanges(1, "s")):
        found = view(house.spaces, request, "q")
        assert isinstance(found, Refused)
        assert found.reason is SpaceReason.OTHER_OWNER


def test_space_that_was_removed_begins_above_what_it_was(house: House) -> None:
    house.store("a")
    token = house.acquire("me")
    removed = leases.decide_remove(house.spaces, RemoveSpace(1, "s"), "p")
    assert not isinstance(removed, Refused)
    house.fold(*removed)
    assert house.fetch("a") == {}
    assert house.acquire("me") > token
    found = leases.decide_remove(house.spaces, RemoveSpace(1, "t"), "p")
    assert isinstance(found, Refused)
    assert found.reason is SpaceReason.UNKNOWN_SPACE


@pytest.mark.parametrize(
    ("limits", "reason"),
    [
        ({"keys_max": 2}, SpaceReason.OVER_QUOTA),
        ({"bytes_max": 9}, SpaceReason.OVER_QUOTA),
        ({"value_bytes_max": 2}, SpaceReason.OVER_QUOTA),
        ({"transaction_bytes_max": 3}, SpaceReason.OVER_QUOTA),
        ({"changes_max": 0}, SpaceReason.TOO_MANY),
        ({"spaces_max": 0}, SpaceReason.TOO_MANY),
        ({"name_chars_max": 0}, SpaceReason.BAD_NAME),
    ],
)
def test_everything_is_bounded(limits: dict[str, int], reason: SpaceReason) -> None:
    house = House(replace(SpaceLimits(), **limits))
    outcomes = [house.store(key, b"abc") for key in ("a", "b", "c")]
    assert outcomes[-1] is reason


def test_full_space_still_takes_what_makes_it_smaller() -> None:
    house = House(replace(SpaceLimits(), keys_max=3))
    for key in "abc":
        house.store(key)
    house.limits = replace(house.limits, keys_max=1)
    assert house.store("a", b"x") == 4
    assert house.store("d") is SpaceReason.OVER_QUOTA
    assert house.transact(Transact(1, "s", changes=(Change("a", is_expunged=True),))) == 5


@pytest.mark.parametrize("limits", [{"owner_keys_max": 3}, {"owner_bytes_max": 3 * 2}])
def test_owner_has_a_quota_in_all_its_spaces(limits: dict[str, int]) -> None:
    house = House(replace(SpaceLimits(), **limits))
    house.store("a")
    other = Transact(1, "t", changes=(Change("b", b"v"), Change("c", b"v")))
    house.transact(other)
    assert house.store("d") is SpaceReason.OVER_QUOTA
    assert house.transact(replace(other, space="u"), "q") == 1
    house.transact(Transact(1, "t", changes=(Change("b", is_expunged=True),)))
    assert isinstance(house.store("d"), int)
    assert house.store("e") is SpaceReason.OVER_QUOTA
    house.fold(SpaceRemoved("t"))
    assert isinstance(house.store("e"), int)


def test_quota_of_an_owner_is_named(house: House) -> None:
    house.store("a")
    limits = SpaceLimits(owner_bytes_max=3)
    call = Transact(1, "t", changes=(Change("b", b"v"),))
    refused = transactions.decide_transact(house.spaces, call, "p", limits)
    assert isinstance(refused, Refused)
    assert refused.text.startswith("p in all spaces would have 4 bytes; the limit is 3: ")


def test_lease_has_one_holder_and_its_tokens_grow(house: House) -> None:
    token = house.acquire("me")
    assert house.acquire("you") is SpaceReason.HELD
    assert house.acquire("me") == token
    house.fold(LeaseEnded("s", "lead"))
    assert house.acquire("you") > token


def test_change_behind_a_fence_needs_the_lease(house: House) -> None:
    old = house.acquire("me")
    fenced: dict[str, Any] = {"fences": (Fence("lead", old),)}
    assert isinstance(house.store("a", **fenced), int)
    house.fold(LeaseEnded("s", "lead"))
    assert house.store("a", b"late", **fenced) is SpaceReason.FENCED
    house.acquire("you")
    assert house.store("a", b"later", **fenced) is SpaceReason.FENCED
    assert house.fetch("a")["a"][0] == b"v"


def test_keys_of_a_lease_end_with_it(house: House) -> None:
    house.acquire("me")
    house.store("mine", lease="lead")
    house.store("kept")
    house.fold(LeaseEnded("s", "lead"))
    assert list(house.fetch("mine", "kept")) == ["kept"]
    assert house.store("late", lease="lead") is SpaceReason.FENCED


def test_lease_is_renewed_and_released_under_its_token_alone(house: House) -> None:
    token = house.acquire("me")
    for wrong in (0, token + 1):
        renewed = leases.decide_renew(house.spaces, RenewLease(1, "s", "lead", wrong), "p")
        released = leases.decide_release(house.spaces, ReleaseLease(1, "s", "lead", wrong), "p")
        assert isinstance(renewed, Refused)
        assert isinstance(released, Refused)
        assert (renewed.reason, released.reason) == (SpaceReason.FENCED,) * 2
    assert not isinstance(
        leases.decide_renew(house.spaces, RenewLease(1, "s", "lead", token), "p"), Refused
    )


@pytest.mark.parametrize("ttl_ns", [0, -1, SECOND_NS // 100, 10**18])
def test_lease_lives_for_a_bounded_time(house: House, ttl_ns: int) -> None:
    assert house.acquire("me", ttl_ns=ttl_ns) is SpaceReason.BAD_DURATION


def test_changes_are_told_once_in_order_and_without_a_gap(house: House) -> None:
    for number in range(5):
        house.store(f"k{number % 2}", b"%d" % number)
    found = house.changes(2)
    assert isinstance(found, Changes)
    assert [(r.number, r.changes[0].value) for r in found.revisions] == [
        (3, b"2"),
        (4, b"3"),
        (5, b"4"),
    ]
    assert found.revision == 5


def test_changes_of_other_keys_move_the_cursor_alone(house: House) -> None:
    house.store("a1")
    house.store("b1")
    found = house.changes(0, "a")
    assert isinstance(found, Changes)
    assert [revision.number for revision in found.revisions] == [1]
    assert found.revision == 2


def test_changes_too_long_ago_are_said_to_be_gone(house: House) -> None:
    for number in range(HISTORY_MAX + 2):
        house.store("a", b"%d" % number)
    assert house.changes(1) is SpaceReason.COMPACTED
    found = house.changes(2)
    assert isinstance(found, Changes)
    assert found.revisions[0].number == 3


def test_removal_of_a_space_disturbs_nobody_who_waits_for_another(house: House) -> None:
    house.transact(Transact(1, "other", changes=(Change("a"),)), "q")
    found = view(house.spaces, Fetch(1, "s"), "p")
    assert isinstance(found, Fetched)
    house.do(ChangeSpace("q", RemoveSpace(1, "other")))
    for after in (0, found.revision):
        assert house.changes(after) == Changes(1)
    version = house.store("a")
    for after in (0, found.revision):
        told = house.changes(after)
        assert isinstance(told, Changes)
        assert [revision.number for revision in told.revisions] == [told.revision] == [version]


def test_who_watched_a_space_is_told_that_it_was_removed(house: House) -> None:
    version = house.store("a")
    assert isinstance(version, int)
    house.do(ChangeSpace("p", RemoveSpace(1, "s")))
    assert house.changes(version) is SpaceReason.COMPACTED
    house.store("a")
    assert house.changes(version) is SpaceReason.COMPACTED


def test_beginning_that_is_not_kept_is_said_to_be_gone(house: House) -> None:
    house.do(ChangeSpace("p", Transact(1, "other", changes=(Change("a"),))))
    house.do(ChangeSpace("p", RemoveSpace(1, "other")))
    house.store("a")
    assert isinstance(house.changes(0), Changes)
    for _ in range(HISTORY_MAX):
        house.store("a")
    assert house.changes(0) is SpaceReason.COMPACTED


def test_long_lists_and_big_values_come_in_parts(house: House) -> None:
    for number in range(NAMES_MAX + 1):
        house.store(f"{number:05}")
    found = view(house.spaces, ListNames(1, "s"), "p")
    assert isinstance(found, Names)
    assert (len(found.names), found.is_more) == (NAMES_MAX, True)
    keys = [f"big{number}" for number in range(4)]
    for key in keys:
        house.store(key, bytes(BYTES_MAX // 2 - 100))
    fetched = view(house.spaces, Fetch(1, "s", pack_names(("none", *keys))), "p")
    assert isinstance(fetched, Fetched)
    assert (len(items_of(fetched)), fetched.considered) == (2, 3)


def test_space_tells_who_holds_leases_and_writes_journals(house: House) -> None:
    token = house.acquire("me")
    found = view(house.spaces, DescribeSpace(1, "s"), "p")
    assert isinstance(found, SpaceDescribed)
    assert [(lease.name, lease.holder, lease.token) for lease in found.leases] == [
        ("lead", "me", token)
    ]
    assert found.journals == ()


def test_description_of_a_space_with_many_long_names_is_cut(house: House) -> None:
    house.acquire("me")
    [lease] = house.spaces.by_name["s"].leases.values()
    house.spaces.by_name["s"].leases = {f"{number:0512}": lease for number in range(500)}
    found = view(house.spaces, DescribeSpace(1, "s"), "p")
    assert isinstance(found, SpaceDescribed)
    assert 0 < len(found.leases) < 200


@pytest.mark.parametrize("seed", range(20))
def test_space_is_what_a_dictionary_would_be(seed: int) -> None:
    rng, house = random.Random(seed), House()
    model: dict[str, tuple[bytes, int]] = {}
    told: dict[str, bytes] = {}
    cursor = revision = 0
    for _ in range(200):
        key, version = rng.choice("abcde"), rng.choice((None, 0, revision))
        is_expunged, value = rng.random() < 0.3, rng.randbytes(3)
        held = model.get(key, (b"", 0))[1]
        conditions = () if version is None else (Condition(key, version),)
        change = Change(key, b"" if is_expunged else value, is_expunged)
        outcome = house.transact(Transact(1, "s", conditions=conditions, changes=(change,)))
        if version not in (None, held):
            assert outcome is SpaceReason.CONFLICT
            continue
        revision += 1
        assert outcome == revision
        model.pop(key, None)
        if not is_expunged:
            model[key] = (value, revision)
        assert house.fetch(*"abcde") == model
        if rng.random() < 0.2:
            found = house.changes(cursor)
            assert isinstance(found, Changes)
            cursor = found.revision
            for each in (c for r in found.revisions for c in r.changes):
                told.pop(each.key, None)
                if not each.is_expunged:
                    told[each.key] = each.value
            assert told == {key: value for key, (value, _) in model.items()}
