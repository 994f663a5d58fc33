"""Adapt the standalone core to the apply loop by adding event encoding and version checks."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

import msgspec

from protocol.errors import CorruptLog, Malformed
from protocol.security.handshake import no_id
from protocol.support.decision import Refused
from rlog.core.versions import (
    OldestMember,
    mark,
    needed_by,
    no_other_members,
    unmark,
    validate_upgrade,
)
from rlog.kv.records import SpaceReason
from rlog.standalone.codec import decode_log_batch, encode_log_batch
from rlog.standalone.core import versions
from rlog.standalone.core.events import LogBatch, LogEvent
from rlog.standalone.core.machine import Command, Machine, Outcome, TakeOver
from rlog.standalone.core.state import MARK, State, is_ours


@dataclass(frozen=True, slots=True)
class StandaloneStateMachine(Machine):
    """The standalone log's implementation of `rlog.core.state_machine.StateMachine`.

    `identify` returns the log's id, and `slowest` returns the member with the lowest log version.
    """

    identify: Callable[[], str] = no_id
    slowest: Callable[[], OldestMember] = no_other_members

    def take_over(self, term: int, address: str) -> TakeOver:
        return TakeOver(term, address, self.identify())

    def decide(self, state: State, command: Command, now_ns: int) -> Outcome:
        """Decide a command. Refuses: as the core; UPGRADE_UNFINISHED if a member is too old."""
        outcome = Machine.decide(self, state, command, now_ns)
        if versions.SINCE and not isinstance(outcome, Refused):
            needed = needed_by(outcome.events, versions.SINCE)
            if objection := validate_upgrade(needed, state.version, self.slowest()):
                return Refused(SpaceReason.UPGRADE_UNFINISHED, objection)
        return outcome

    def encode(self, stamp_ns: int, events: Sequence[LogEvent]) -> bytes:
        content = encode_log_batch(LogBatch(stamp_ns, tuple(events)))
        return MARK + mark(content, needed_by(events, versions.SINCE))

    def decode(self, content: bytes) -> tuple[int, Sequence[LogEvent]]:
        """Decode an entry. Raises: NewerLog, CorruptLog; an unreadable event is never skipped."""
        if not is_ours(content):
            raise CorruptLog("an entry does not belong to a standalone log")
        try:
            batch = decode_log_batch(unmark(content[len(MARK) :], versions.VERSION))
        except Malformed as error:
            raise CorruptLog(f"an entry of the log cannot be read: {error}") from error
        return batch.stamp_ns, batch.events

    def load(self, content: bytes) -> State:
        """Decode a snapshot. Raises: NewerLog, CorruptLog."""
        try:
            return Machine.load(self, content)
        except (ValueError, msgspec.MsgspecError) as error:
            raise CorruptLog(f"a snapshot of the log cannot be read: {error}") from error
