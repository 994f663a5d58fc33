"""Decide key-value requests and apply their events, for any state machine that embeds spaces."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, TypeAlias

from protocol.support.decision import Decision, Refused
from protocol.support.records import record
from rlog.kv import batch_put, journals, leases, transactions
from rlog.kv.messages import (
    AcquireLease,
    Appended,
    AppendRecords,
    Claimed,
    ClaimJournal,
    JournalClaimed,
    JournalTruncated,
    KeysStored,
    LeaseAcquired,
    Leased,
    LeaseEnded,
    RecordsAppended,
    ReleaseLease,
    RemoveSpace,
    RenewLease,
    SpaceChanged,
    SpaceOpened,
    SpaceRemoved,
    Store,
    Transact,
    Transacted,
    TruncateJournal,
)
from rlog.kv.quotas import report_quotas
from rlog.kv.records import SpaceLimits, Spaces
from rlog.kv.watch_history import bound_histories

OtherChange: TypeAlias = (
    Transact
    | AcquireLease
    | RenewLease
    | ReleaseLease
    | RemoveSpace
    | ClaimJournal
    | AppendRecords
    | TruncateJournal
)
Change: TypeAlias = Store | OtherChange
SpaceEvent: TypeAlias = (
    SpaceOpened
    | SpaceChanged
    | KeysStored
    | SpaceRemoved
    | LeaseAcquired
    | LeaseEnded
    | JournalClaimed
    | RecordsAppended
    | JournalTruncated
)
SpaceReply: TypeAlias = Transacted | Leased | Claimed | Appended


@record
class ChangeSpace:
    """A principal's request to modify a space."""

    principal: str
    change: Change


@dataclass(frozen=True, slots=True)
class LeaseRuns:
    """Leader-local event: the lease expires at `until_ns` unless it is renewed."""

    space: str
    name: str
    until_ns: int


@record
class SpaceTouched:
    """Effect: a space changed, so its watchers must be woken."""

    space: str


SpaceOutcome: TypeAlias = Decision[SpaceEvent, SpaceTouched, SpaceReply] | Refused


def decide(spaces: Spaces, command: ChangeSpace, now_ns: int, limits: SpaceLimits) -> SpaceOutcome:
    """Decide a request to modify a space. Refuses: with a `SpaceReason`."""
    call = command.change
    if isinstance(call, Store):  # The most common request.
        stored = batch_put.decide_store(spaces, call, command.principal, limits)
        if isinstance(stored, Refused):
            return stored
        events, revision = stored
        effects = (SpaceTouched(call.space),) if events else ()
        return Decision(events, (), effects, Transacted(call.call, revision))
    outcome = _decide(spaces, call, command.principal, now_ns, limits)
    if isinstance(outcome, Refused) or not outcome.events:
        return outcome
    return Decision(outcome.events, outcome.soft, (SpaceTouched(call.space),), outcome.reply)


def _decide(
    spaces: Spaces, call: OtherChange, principal: str, now_ns: int, limits: SpaceLimits
) -> SpaceOutcome:
    match call:
        case Transact():
            changed = transactions.decide_transact(spaces, call, principal, limits)
            if isinstance(changed, Refused):
                return changed
            return Decision(changed[0], reply=Transacted(call.call, changed[1]))
        case AcquireLease() | RenewLease() | ReleaseLease():
            return _decide_lease(spaces, call, principal, now_ns, limits)
        case RemoveSpace():
            removed = leases.decide_remove(spaces, call, principal)
            if isinstance(removed, Refused):
                return removed
            return Decision(removed, reply=Transacted(call.call))
        case ClaimJournal() | AppendRecords() | TruncateJournal():
            return _decide_journal(spaces, call, principal, limits)


def _decide_lease(
    spaces: Spaces,
    call: AcquireLease | RenewLease | ReleaseLease,
    principal: str,
    now_ns: int,
    limits: SpaceLimits,
) -> SpaceOutcome:
    match call:
        case AcquireLease():
            acquired = leases.decide_acquire(spaces, call, principal, limits)
            if isinstance(acquired, Refused):
                return acquired
            runs = LeaseRuns(call.space, call.name, now_ns + call.ttl_ns)
            return Decision(acquired[0], (runs,), reply=Leased(call.call, acquired[1]))
        case RenewLease():
            lease = leases.decide_renew(spaces, call, principal)
            if isinstance(lease, Refused):
                return lease
            runs = LeaseRuns(call.space, call.name, now_ns + lease.ttl_ns)
            return Decision((), (runs,), reply=Leased(call.call, lease.token))
        case ReleaseLease():
            ended = leases.decide_release(spaces, call, principal)
            if isinstance(ended, Refused):
                return ended
            return Decision(ended, reply=Leased(call.call))


def _decide_journal(
    spaces: Spaces,
    call: ClaimJournal | AppendRecords | TruncateJournal,
    principal: str,
    limits: SpaceLimits,
) -> SpaceOutcome:
    match call:
        case ClaimJournal():
            claim = journals.decide_claim(spaces, call, principal, limits)
            return claim if isinstance(claim, Refused) else Decision(claim[0], reply=claim[1])
        case AppendRecords():
            appended = journals.decide_append(spaces, call, principal, limits)
            if isinstance(appended, Refused):
                return appended
            reply = Appended(call.call, appended[1])
            if call.uses_reserve:
                reply = Appended(call.call, appended[1], report_quotas(spaces, call.space, limits))
            return Decision(appended[0], reply=reply)
        case TruncateJournal():
            truncated = journals.decide_truncate(spaces, call, principal)
            if isinstance(truncated, Refused):
                return truncated
            return Decision(truncated, reply=Transacted(call.call))


def restart_lease_timers(spaces: Spaces, now_ns: int) -> Iterator[LeaseRuns]:
    """Restart every lease's TTL, because holders could not renew while there was no leader."""
    for name, space in spaces.by_name.items():
        for lease_name, lease in space.leases.items():
            yield LeaseRuns(name, lease_name, now_ns + lease.ttl_ns)


def end_lease(spaces: Spaces, key: tuple[str, ...]) -> tuple[LeaseEnded, ...]:
    """Return the event that expires a lease, or nothing if it was already released."""
    name, lease_name = key
    space = spaces.by_name.get(name)
    return (LeaseEnded(name, lease_name),) if space and lease_name in space.leases else ()


APPLY: dict[type, Callable[[Spaces, Any], None]] = {
    SpaceOpened: transactions.apply_opened,
    SpaceChanged: transactions.apply_changed,
    KeysStored: batch_put.apply_stored,
    SpaceRemoved: leases.apply_removed,
    LeaseAcquired: leases.apply_acquired,
    LeaseEnded: leases.apply_ended,
    JournalClaimed: journals.apply_claimed,
    RecordsAppended: journals.apply_appended,
    JournalTruncated: journals.apply_truncated,
}


def apply(spaces: Spaces, event: SpaceEvent) -> None:
    """Apply one event and update the owner's usage."""
    spaces.count(event.space, -1)
    APPLY[type(event)](spaces, event)
    spaces.count(event.space, 1)
    bound_histories(spaces, event.space)
