"""Journals: append-only sequences of records with one writer at a time."""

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
    RecordBatch,
    Space,
    SpaceLimits,
    SpaceReason,
    Spaces,
    find_result,
    new_journal,
    new_space,
    record_result,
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

BYTES_MAX = 512 << 10  # Bytes of records per response. The first record is always included.


def decide_claim(
    spaces: Spaces, call: ClaimJournal, principal: str, limits: SpaceLimits
) -> tuple[tuple[SpaceOpened | JournalClaimed, ...], Claimed] | Refused:
    """Make the caller the journal's writer, which fences the previous one.

    Refuses: BAD_NAME, OTHER_OWNER, TOO_MANY.
    """
    if (known := find_result(spaces, principal, call.token)) is not None:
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
        text = f"space {call.space} has {count} journals; the limit is {limits.journals_max}"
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
    if (known := find_result(spaces, principal, call.token)) is not None:
        return (), known
    space = find_space(spaces, call.space, principal)
    if isinstance(space, Refused):
        return space
    journal = _find_for_writer(space, call)
    if isinstance(journal, Refused):
        return journal
    assert space is not None
    growth = (0, weigh_records(call.records))
    refused = (
        check_token(call.token)
        or check_fences(space, call.fences[: limits.changes_max + 1])
        or _check_size(call, limits)
        or check_room(spaces, call.space, space, growth, limits, uses_reserve=call.uses_reserve)
    )
    if refused:
        return refused
    if call.position not in (0, journal.next):
        text = f"the next position of journal {call.name} is {journal.next}, not {call.position}"
        return Refused(SpaceReason.WRONG_POSITION, text)
    number = packed.count(call.records)
    if not number:
        return (), journal.next - 1
    appended = RecordsAppended(call.space, call.name, call.token, call.records)
    return (appended,), journal.next - 1 + number


def decide_truncate(
    spaces: Spaces, call: TruncateJournal, principal: str
) -> tuple[JournalTruncated, ...] | Refused:
    """Delete the records before a position. Does nothing if they are already deleted.

    Refuses: OTHER_OWNER, FENCED, WRONG_POSITION.
    """
    space = find_space(spaces, call.space, principal)
    if isinstance(space, Refused):
        return space
    journal = _find_for_writer(space, call)
    if isinstance(journal, Refused):
        return journal
    if call.first > journal.next:
        text = f"{call.first} is beyond the next position of journal {call.name}, {journal.next}"
        return Refused(SpaceReason.WRONG_POSITION, text)
    has_effect = call.first > journal.first
    return (JournalTruncated(call.space, call.name, call.first),) if has_effect else ()


def read(space: Space, request: ReadRecords, unclaimed: Journal) -> Records | Refused:
    """Return as many consecutive records as fit in one response.

    The response's `position` is that of its first record, which can be above the requested one
    because a restore leaves a gap. Position 1 means the start of an untruncated journal, even if
    its numbering began higher.
    Refuses: COMPACTED, WRONG_POSITION.
    """
    journal = space.journals.get(request.name, unclaimed)
    begin = request.position
    if journal is unclaimed and begin <= 1:  # Its first position is not fixed until it is claimed.
        return Records(request.call, begin, first=begin, next=begin)
    is_untruncated = journal.first == journal.born + 1
    if begin == 0 or (begin == 1 and is_untruncated):
        begin = journal.first
    if begin < journal.first:
        text = f"records before position {journal.first} were deleted; read from that position"
        return Refused(SpaceReason.COMPACTED, text)
    if begin > journal.next:
        text = f"the next position of journal {request.name[:64]} is {journal.next}, not {begin}"
        return Refused(SpaceReason.WRONG_POSITION, text)
    begin, found = _collect(journal, begin)
    bounds = (journal.first, journal.next, journal.epoch)
    return Records(request.call, begin, packed.join(found), *bounds)


def _collect(journal: Journal, begin: int) -> tuple[int, list[Packed]]:
    """Return the first used position at or after `begin`, and the consecutive records from it."""
    batches = journal.batches
    index = bisect_right(batches, begin, key=lambda batch: batch.first) - 1
    if index < 0 or batches[index].next <= begin:  # In a gap, or past the last batch.
        index += 1
        begin = batches[index].first if index < len(batches) else journal.next
    found: list[Packed] = []
    position, left = begin, BYTES_MAX
    while index < len(batches) and batches[index].first <= position:
        batch = batches[index]
        rest = packed.cut(batch.records, position - batch.first, packed.count(batch.records))
        fitting = _fit(rest, left)
        if not found:
            fitting = max(1, fitting)
        if fitting:
            found.append(packed.cut(rest, 0, fitting))
        position += fitting
        if position < batch.next:
            break
        left -= weigh_records(rest)
        index += 1
    return begin, found or [Packed()]


def _fit(records: Packed, bytes_max: int) -> int:
    """Return how many leading records fit in `bytes_max`, including per-record overhead."""
    if weigh_records(records) <= bytes_max:
        return packed.count(records)
    weights = accumulate(RECORD_BYTES + size for size in packed.sizes_of(records))
    return sum(1 for weight in weights if weight <= bytes_max)


def apply_claimed(spaces: Spaces, event: JournalClaimed) -> None:
    space = spaces.by_name[event.space]
    change_space(space, ())
    journal = space.journals.setdefault(event.name, new_journal(spaces))
    journal.epoch, journal.writer = space.revision, event.writer
    record_result(spaces, space.owner, event.token, space.revision)


def apply_appended(spaces: Spaces, event: RecordsAppended) -> None:
    space = spaces.by_name[event.space]
    journal = space.journals[event.name]
    batch = RecordBatch(journal.next, event.records)
    journal.batches.append(batch)
    journal.next = batch.next
    journal.length += packed.count(event.records)
    space.size_bytes += weigh_records(event.records)
    record_result(spaces, space.owner, event.token, journal.next - 1)


def apply_truncated(spaces: Spaces, event: JournalTruncated) -> None:
    space = spaces.by_name[event.space]
    journal = space.journals[event.name]
    batches = journal.batches
    number = bisect_right(batches, event.first, key=lambda batch: batch.next)
    gone = [batch.records for batch in batches[:number]]
    del batches[:number]
    if batches and batches[0].first < event.first:
        whole = batches[0].records
        kept = packed.cut(whole, event.first - batches[0].first, packed.count(whole))
        gone.append(packed.cut(whole, 0, event.first - batches[0].first))
        batches[0] = RecordBatch(event.first, kept)
    space.size_bytes -= sum(map(weigh_records, gone))
    journal.length -= sum(map(packed.count, gone))


def _find_for_writer(
    space: Space | None, call: AppendRecords | TruncateJournal
) -> Journal | Refused:
    journal = space.journals.get(call.name) if space else None
    if journal is None or journal.epoch != call.epoch:
        text = f"epoch {call.epoch} is not the current epoch of journal {call.name[:64]}"
        if journal is not None and journal.writer:
            text += f"; {journal.writer} claimed it with epoch {journal.epoch}"
        return Refused(SpaceReason.FENCED, text)
    return journal


def _check_size(call: AppendRecords, limits: SpaceLimits) -> Refused | None:
    if not packed.is_consistent(call.records):
        text = f"{len(call.records.contents)} bytes of records do not match their declared sizes"
        return Refused(SpaceReason.BAD_RECORDS, text)
    number = packed.count(call.records)
    if number > limits.records_max:
        text = f"{number} records in one append; the limit is {limits.records_max}"
        return Refused(SpaceReason.TOO_MANY, text)
    largest = max(packed.sizes_of(call.records), default=0)
    if largest > limits.value_bytes_max:
        text = f"a record has {largest} bytes; the limit is {limits.value_bytes_max}"
        return Refused(SpaceReason.OVER_QUOTA, text)
    weight = weigh_records(call.records)
    if weight > limits.transaction_bytes_max:
        text = f"{weight} bytes in one append; the limit is {limits.transaction_bytes_max}"
        return Refused(SpaceReason.OVER_QUOTA, text)
    return None
