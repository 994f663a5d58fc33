"""Journals: records in order, appended by one writer at a time, read from any position."""

from bisect import bisect_right
from itertools import accumulate

from protocol.support.decision import Refused
from rlog.kv import packed
from rlog.kv.messages import (
    AppendRecords,
    Claimed,
    ClaimJournal,
    JournalClaimed,
    JournalTruncated,
    Packed,
    ReadRecords,
    Records,
    RecordsAppended,
    SpaceOpened,
    TruncateJournal,
)
from rlog.kv.quotas import check_claims, check_room
from rlog.kv.records import (
    RECORD_BYTES,
    Journal,
    Placed,
    Space,
    SpaceLimits,
    SpaceReason,
    Spaces,
    new_journal,
    new_space,
    recall,
    remember,
    weigh_records,
)
from rlog.kv.transactions import (
    change_space,
    check_fences,
    check_name,
    check_token,
    find_space,
    open_space,
)

BYTES_MAX = 512 << 10  # of records in one answer, beyond the first


def decide_claim(
    spaces: Spaces, call: ClaimJournal, principal: str, limits: SpaceLimits
) -> tuple[tuple[SpaceOpened | JournalClaimed, ...], Claimed] | Refused:
    """Make the caller the journal's writer: whoever was it before is fenced from now on.

    Refuses: BAD_NAME, OTHER_OWNER, TOO_MANY.
    """
    if (known := recall(spaces, principal, call.token)) is not None:
        found = find_space(spaces, call.space, principal)
        there = found.journals if isinstance(found, Space) else {}
        return (), Claimed(call.call, known, there.get(call.name, new_journal(spaces)).next)
    opened = open_space(spaces, call.space, principal, limits)
    if isinstance(opened, Refused):
        return opened
    if refused := check_name("journal", call.name, limits) or check_token(call.token):
        return refused
    if refused := check_name("writer", call.writer, limits):
        return refused
    space = spaces.by_name.get(call.space) or new_space(spaces, principal)
    if call.name not in space.journals and len(space.journals) >= limits.journals_max:
        count = len(space.journals)
        text = f"space {call.space} has {count} journals, at most {limits.journals_max}"
        return Refused(SpaceReason.TOO_MANY, text)
    if call.name not in space.journals and (refused := check_claims(spaces, principal, limits)):
        return refused
    claimed = JournalClaimed(call.space, call.name, call.writer, call.token)
    journal = space.journals.get(call.name) or new_journal(spaces)
    return (*opened, claimed), Claimed(call.call, space.revision + 1, journal.next)


def decide_append(
    spaces: Spaces, call: AppendRecords, principal: str, limits: SpaceLimits
) -> tuple[tuple[RecordsAppended, ...], int] | Refused:
    """Return the events and the position of the last record.

    Refuses: OTHER_OWNER, FENCED, WRONG_POSITION, TOO_MANY, OVER_QUOTA.
    """
    if (known := recall(spaces, principal, call.token)) is not None:
        return (), known
    space = find_space(spaces, call.space, principal)
    if isinstance(space, Refused):
        return space
    journal = _find_written(space, call)
    if isinstance(journal, Refused):
        return journal
    assert space is not None
    refused = (
        check_token(call.token)
        or check_fences(space, call.fences[: limits.changes_max + 1])
        or _check_size(call, limits)
        or check_room(spaces, call.space, space, (0, weigh_records(call.records)), limits)
    )
    if refused:
        return refused
    if call.position not in (0, journal.next):
        text = f"journal {call.name} goes on at position {journal.next}, not {call.position}"
        return Refused(SpaceReason.WRONG_POSITION, text)
    number = packed.count(call.records)
    if not number:
        return (), journal.next - 1
    appended = RecordsAppended(call.space, call.name, call.token, call.records)
    return (appended,), journal.next - 1 + number


def decide_truncate(
    spaces: Spaces, call: TruncateJournal, principal: str
) -> tuple[JournalTruncated, ...] | Refused:
    """Drop all records before a position; nothing to do when they are gone already.

    Refuses: OTHER_OWNER, FENCED, WRONG_POSITION.
    """
    space = find_space(spaces, call.space, principal)
    if isinstance(space, Refused):
        return space
    journal = _find_written(space, call)
    if isinstance(journal, Refused):
        return journal
    if call.first > journal.next:
        text = f"journal {call.name} goes on at {journal.next}; it cannot begin at {call.first}"
        return Refused(SpaceReason.WRONG_POSITION, text)
    is_news = call.first > journal.first
    return (JournalTruncated(call.space, call.name, call.first),) if is_news else ()


def read(space: Space, request: ReadRecords, unclaimed: Journal) -> Records | Refused:
    """Return as many records as an answer holds, all of them next to each other.

    `position` is that of the first of them: a log restored from a backup may have left some out.
    1 is before all that was ever written, whatever positions others had before.
    Refuses: COMPACTED, WRONG_POSITION.
    """
    journal = space.journals.get(request.name, unclaimed)
    begin = request.position
    if journal is unclaimed and begin <= 1:  # where it will begin may still change
        return Records(request.call, begin, first=begin, next=begin)
    is_whole = journal.first == journal.born + 1
    if begin == 0 or (begin == 1 and is_whole):
        begin = journal.first
    if begin < journal.first:
        text = f"records before position {journal.first} are gone; read from there"
        return Refused(SpaceReason.COMPACTED, text)
    if begin > journal.next:
        text = f"journal {request.name[:64]} goes on at position {journal.next}, not {begin}"
        return Refused(SpaceReason.WRONG_POSITION, text)
    begin, found = _collect(journal, begin)
    bounds = (journal.first, journal.next, journal.epoch)
    return Records(request.call, begin, packed.join(found), *bounds)


def _collect(journal: Journal, begin: int) -> tuple[int, list[Packed]]:
    """Return the first position from `begin` on that has a record, and what follows it at once."""
    held = journal.batches
    place = bisect_right(held, begin, key=lambda placed: placed.first) - 1
    if place < 0 or held[place].next <= begin:  # between two, or behind the last
        place += 1
        begin = held[place].first if place < len(held) else journal.next
    found: list[Packed] = []
    position, left = begin, BYTES_MAX
    while place < len(held) and held[place].first <= position:
        placed = held[place]
        rest = packed.cut(placed.records, position - placed.first, packed.count(placed.records))
        fitting = _fit(rest, left)
        if not found:
            fitting = max(1, fitting)
        if fitting:
            found.append(packed.cut(rest, 0, fitting))
        position += fitting
        if position < placed.next:
            break
        left -= weigh_records(rest)
        place += 1
    return begin, found or [Packed()]


def _fit(records: Packed, bytes_max: int) -> int:
    """Return how many of the first records count for no more than this."""
    if weigh_records(records) <= bytes_max:
        return packed.count(records)
    weights = accumulate(RECORD_BYTES + size for size in packed.sizes_of(records))
    return sum(1 for weight in weights if weight <= bytes_max)


def apply_claimed(spaces: Spaces, event: JournalClaimed) -> None:
    space = spaces.by_name[event.space]
    change_space(space, ())
    journal = space.journals.setdefault(event.name, new_journal(spaces))
    journal.epoch, journal.writer = space.revision, event.writer
    remember(spaces, space.owner, event.token, space.revision)


def apply_appended(spaces: Spaces, event: RecordsAppended) -> None:
    space = spaces.by_name[event.space]
    journal = space.journals[event.name]
    placed = Placed(journal.next, event.records)
    journal.batches.append(placed)
    journal.next = placed.next
    journal.length += packed.count(event.records)
    space.size_bytes += weigh_records(event.records)
    remember(spaces, space.owner, event.token, journal.next - 1)


def apply_truncated(spaces: Spaces, event: JournalTruncated) -> None:
    space = spaces.by_name[event.space]
    journal = space.journals[event.name]
    held = journal.batches
    number = bisect_right(held, event.first, key=lambda placed: placed.next)
    gone = [placed.records for placed in held[:number]]
    del held[:number]
    if held and held[0].first < event.first:
        whole = held[0].records
        kept = packed.cut(whole, event.first - held[0].first, packed.count(whole))
        gone.append(packed.cut(whole, 0, event.first - held[0].first))
        held[0] = Placed(event.first, kept)
    space.size_bytes -= sum(map(weigh_records, gone))
    journal.length -= sum(map(packed.count, gone))


def _find_written(space: Space | None, call: AppendRecords | TruncateJournal) -> Journal | Refused:
    journal = space.journals.get(call.name) if space else None
    if journal is None or journal.epoch != call.epoch:
        text = f"journal {call.name[:64]} is not written under epoch {call.epoch}"
        if journal is not None and journal.writer:
            text += f"; {journal.writer} claimed it under {journal.epoch}"
        return Refused(SpaceReason.FENCED, text)
    return journal


def _check_size(call: AppendRecords, limits: SpaceLimits) -> Refused | None:
    if not packed.is_whole(call.records):
        text = f"{len(call.records.contents)} bytes of records are not as long as their sizes say"
        return Refused(SpaceReason.BAD_RECORDS, text)
    number = packed.count(call.records)
    if number > limits.records_max:
        text = f"{number} records at once, at most {limits.records_max}"
        return Refused(SpaceReason.TOO_MANY, text)
    largest = max(packed.sizes_of(call.records), default=0)
    if largest > limits.value_bytes_max:
        text = f"a record of {largest} bytes, at most {limits.value_bytes_max}"
        return Refused(SpaceReason.OVER_QUOTA, text)
    weight = weigh_records(call.records)
    if weight > limits.transaction_bytes_max:
        text = f"{weight} bytes at once, at most {limits.transaction_bytes_max}"
        return Refused(SpaceReason.OVER_QUOTA, text)
    return None
