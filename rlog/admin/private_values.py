"""Keep the values in a principal's spaces from other principals that read the log."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from operator import is_
from typing import Any, Protocol

from protocol.credentials import Credentials
from protocol.errors import QuorateError
from protocol.messages.link import LinkRole
from protocol.messages.operator import (
    EntriesPart,
    Failed,
    LogEntry,
    OperatorMessage,
    ReadEntries,
    ReadSnapshot,
)
from rlog.admin.compact_online import Outcome
from rlog.admin.handlers import Copier
from rlog.admin.log_tail import Caller, Send
from rlog.kv.messages import KeysStored, Packed, RecordsAppended, SpaceChanged
from rlog.kv.packed import count, pack
from rlog.kv.records import Spaces
from rlog.raft.membership import PAYLOAD, kind_of

HIDDEN = b"[hidden]"


class Codec(Protocol):
    """The part of a state machine that encodes log entries."""

    def encode(self, stamp_ns: int, events: Sequence[Any]) -> bytes: ...
    def decode(self, content: bytes) -> tuple[int, Sequence[Any]]: ...


class PrivateCopier:
    """A `Copier` that hides other principals' values, or refuses to copy them to a tenant.

    A tenant is a principal that has the role with which clients store values, but not the role
    `replica`. Other principals are administrators, and their backups must be complete.
    """

    def __init__(
        self,
        copier: Copier,
        codec: Codec,
        spaces: Callable[[], Spaces],
        credentials: Credentials,
        client_role: LinkRole,
    ) -> None:
        self._copier, self._codec, self._spaces = copier, codec, spaces
        self._credentials, self._client_role = credentials, client_role

    def forget(self, caller: Caller) -> None:
        self._copier.forget(caller)

    def compact(self, done: Callable[[Outcome], None]) -> None:
        self._copier.compact(done)

    def answer(self, request: ReadSnapshot | ReadEntries, caller: Caller, send: Send) -> None:
        """Respond to a read with the data that the caller's principal may see."""
        principal = caller.principal
        is_tenant = self._is_tenant(principal)
        if isinstance(request, ReadSnapshot):
            owners = (space.owner for space in self._spaces().by_name.values())
            if is_tenant and any(owner != principal for owner in owners):
                send(self._refusal(request.call, principal))
            else:
                self._copier.answer(request, caller, send)
        elif is_tenant or request.hides_values:
            self._copier.answer(
                request, caller, lambda answer: send(self._filter(request, principal, answer))
            )
        else:
            self._copier.answer(request, caller, send)

    def _is_tenant(self, principal: str) -> bool:
        may = self._credentials.may
        return may(principal, self._client_role) and not may(principal, LinkRole.REPLICA)

    def _filter(
        self, request: ReadEntries, principal: str, answer: OperatorMessage
    ) -> OperatorMessage:
        if not isinstance(answer, EntriesPart):
            return answer
        try:
            entries = tuple(
                self._hide_in_entry(each, request, principal) for each in answer.entries
            )
        except QuorateError as error:
            return Failed(request.call, "CORRUPT_LOG", str(error))
        if entries != answer.entries and not request.hides_values:
            return self._refusal(request.call, principal)  # A backup must never be incomplete.
        return replace(answer, entries=entries)

    def _hide_in_entry(self, entry: LogEntry, request: ReadEntries, principal: str) -> LogEntry:
        if kind_of(entry.command) != PAYLOAD:
            return entry
        stamp_ns, events = self._codec.decode(entry.command[1:])
        shown = self._show_events(events, request, principal)
        if len(shown) == len(events) and all(map(is_, shown, events)):
            return entry
        return replace(entry, command=entry.command[:1] + self._codec.encode(stamp_ns, shown))

    def _show_events(
        self, events: Sequence[Any], request: ReadEntries, principal: str
    ) -> list[Any]:
        """Return one entry's events as the principal may see them."""
        return [self._hide_in_event(each, principal) for each in events]

    def _hide_in_event(self, event: object, principal: str) -> object:
        """Hide the values unless the principal owns the space. A removed space has no owner."""
        if not isinstance(event, SpaceChanged | KeysStored | RecordsAppended):
            return event
        space = self._spaces().by_name.get(event.space)
        if self._credentials.is_insecure or (space is not None and space.owner == principal):
            return event
        match event:
            case SpaceChanged():
                changes = (replace(each, value=each.value and HIDDEN) for each in event.changes)
                return replace(event, changes=tuple(changes))
            case KeysStored():
                return replace(event, values=_hidden(event.values))
            case RecordsAppended():
                return replace(event, records=_hidden(event.records))

    def _refusal(self, call: int, principal: str) -> Failed:
        role = self._client_role.name.lower()
        text = (
            f"the log holds values that do not belong to {principal}; to copy or replay it, use a "
            f"principal that has the role replica or lacks the role {role}"
        )
        return Failed(call, "NOT_PERMITTED", text)


def _hidden(values: Packed) -> Packed:
    return pack([HIDDEN] * count(values))
