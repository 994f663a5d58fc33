"""Spaces of a log that lost its end: what is held of them no more, and what is not given again."""

from protocol.support.decision import Refused
from rlog.kv.commands import Change as ChangeCall
from rlog.kv.commands import ChangeSpace, decide
from rlog.kv.invariants import check
from rlog.kv.messages import AppendRecords, ClaimJournal, Fence, RenewLease
from rlog.kv.packed import pack
from rlog.kv.records import SpaceReason
from rlog.kv.restore_floor import floor_of, resume_at, resume_spaces
from tests.unit.rlog.kv.harness import House, reason_of

FLOOR = 1000


def refusal_of(house: House, call: ChangeCall) -> SpaceReason:
    found = decide(house.spaces, ChangeSpace("p", call), 0, house.limits)
    assert isinstance(found, Refused)
    return reason_of(found)


def resume(house: House, floor: int = FLOOR) -> None:
    resume_spaces(house.spaces, 10, floor)
    check(house.spaces)


def test_holder_of_before_is_fenced_and_acquires_anew(house: House) -> None:
    token = house.acquire("me")
    resume(house)
    assert house.store("a", fences=(Fence("lead", token),)) is SpaceReason.FENCED
    assert refusal_of(house, RenewLease(1, "s", "lead", token)) is SpaceReason.FENCED
    assert house.acquire("me") == FLOOR + 1


def test_keys_of_a_lease_end_with_it(house: House) -> None:
    house.acquire("me")
    house.store("here", lease="lead")
    house.store("kept")
    resume(house)
    assert list(house.fetch("here", "kept")) == ["kept"]


def test_writer_of_before_is_fenced_and_nobody_has_its_epoch(house: House) -> None:
    claim = ChangeSpace("p", ClaimJournal(1, "s", "", "j", "me"))
    epoch = house.do(claim).epoch
    resume(house)
    journal = house.spaces.by_name["s"].journals["j"]
    assert epoch < journal.epoch < house.do(claim).epoch
    late = AppendRecords(1, "s", name="j", epoch=epoch, records=pack([b"late"]))
    assert refusal_of(house, late) is SpaceReason.FENCED


def test_new_spaces_begin_above_the_floor_too(house: House) -> None:
    resume(house)
    assert house.store("a") == FLOOR + 1


def test_cursor_from_a_lost_log_is_told_to_read_anew(house: House) -> None:
    house.store("a")
    resume(house)
    assert house.changes(5) is SpaceReason.COMPACTED


def test_second_beginning_from_the_same_copy_gives_no_number_of_the_first() -> None:
    """Each is a minute after the other, and the first one was busy."""
    first, second = House(), House()
    resume(first, floor_of(1_700_000_000_000))
    newest = max(int(str(first.store(f"{number}"))) for number in range(1000))
    resume(second, floor_of(1_700_000_060_000))
    assert int(str(second.store("a"))) > newest


def test_numbers_go_on_well_ahead_though_the_clock_is_behind() -> None:
    assert resume_at(5, 10, 100) == 100
    assert resume_at(500, 10, 100) == 510


def test_event_of_before_there_were_floors_ended_nothing(house: House) -> None:
    token = house.acquire("me")
    resume(house, 0)
    assert house.store("a", fences=(Fence("lead", token),)) == token + 11
