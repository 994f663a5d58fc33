"""What no quota counts is bounded too, and who watches what is idle loses nothing by that."""

from dataclasses import replace

from protocol.support.decision import Refused
from rlog.kv.commands import ChangeSpace, decide
from rlog.kv.invariants import check
from rlog.kv.messages import AcquireLease, Change, Changes, ClaimJournal, Revision, Transact
from rlog.kv.records import CHANGE_BYTES, Space, SpaceLimits, SpaceReason, Spaces
from rlog.kv.watch_history import HISTORY_WEIGHT_MAX, OWNER_WEIGHT_MAX
from tests.unit.rlog.kv.harness import House

BIG = bytes(250_000)


def fill(house: House, space: str, principal: str = "p") -> None:
    """Make a history as large as may be, of a space that keeps next to nothing."""
    for value in (BIG, BIG, BIG, BIG, b""):
        house.transact(Transact(1, space, changes=(Change("k", value),)), principal)


def test_histories_of_an_owner_are_bounded_and_idle_spaces_forget_theirs(house: House) -> None:
    fill(house, "of another", "q")
    fill(house, "s")
    newest = house.spaces.by_name["s"].revision
    assert isinstance(house.changes(newest - 1), Changes)
    count = OWNER_WEIGHT_MAX // HISTORY_WEIGHT_MAX + 10
    for number in range(count):
        fill(house, f"s{number}")
    usage = house.spaces.usage["p"]
    assert (usage.size_bytes, usage.history_weight <= OWNER_WEIGHT_MAX) == (count + 1, True)
    assert house.changes(newest - 1) is SpaceReason.COMPACTED
    assert house.changes(newest) == Changes(1, revision=newest)  # who has seen it all
    kept = [name for name, space in house.spaces.by_name.items() if space.history]
    assert (kept[0], kept[-1]) == ("of another", f"s{count - 1}")


def test_changes_without_content_count_too(house: House) -> None:
    changes = tuple(Change(str(number), is_expunged=True) for number in range(256))
    for _ in range(50):
        house.transact(Transact(1, "s", changes=changes))
    history = house.spaces.by_name["s"].history
    assert sum(len(revision.changes) for revision in history) < HISTORY_WEIGHT_MAX // CHANGE_BYTES


def test_history_of_an_older_snapshot_is_weighed() -> None:
    history = [Revision(1, (Change("a"),))]
    spaces = Spaces({"s": Space("p", 1, history=history)})
    assert spaces.usage["p"].history_weight > 0
    check(spaces)


def test_leases_and_journals_of_an_owner_have_a_bound_in_all_its_spaces() -> None:
    house = House(replace(SpaceLimits(), owner_claims_max=2))
    house.do(ChangeSpace("p", AcquireLease(1, "s", "lead", "me", 10**9)))
    house.do(ChangeSpace("p", ClaimJournal(1, "t", "", "j", "me")))
    house.do(ChangeSpace("p", ClaimJournal(1, "t", "", "j", "you")))
    for call in (AcquireLease(1, "u", "l", "me", 10**9), ClaimJournal(1, "u", "", "j", "me")):
        refused = decide(house.spaces, ChangeSpace("p", call), 0, house.limits)
        assert isinstance(refused, Refused)
        assert refused.reason is SpaceReason.TOO_MANY
        house.do(ChangeSpace("q", replace(call, space="v")))
