"""Adapts the core to the replicated log by adding event encoding, version checks and the clock."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

import msgspec
import structlog

from master.codec import decode_batch, encode_batch
from master.core import snapshot
from master.core.acl.changes import SetUpCluster
from master.core.clock_offset import ClockRead, next_read_ns
from master.core.decision_builder import Outcome
from master.core.events import Batch, Event
from master.core.leadership import TakeOver, Tick
from master.core.machine import Command, Machine
from master.core.settings import SECOND_NS
from master.core.state import State
from protocol.errors import CorruptLog, Malformed
from protocol.model.identities import Bootstrap
from protocol.model.reasons import Reason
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

log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class MasterStateMachine(Machine):
    """The master's implementation of `rlog.core.state_machine.Machine`.

    `identify` returns the id of the log. `slowest` returns the other master with the lowest log
    version. `wall_ns` reads the wall clock; without it, the log's time counts as wall-clock time.
    `bootstrap` is the content of the bootstrap file, if the master has one.
    """

    identify: Callable[[], str] = no_id
    slowest: Callable[[], OldestMember] = no_other_members
    wall_ns: Callable[[], int] | None = None
    bootstrap: Bootstrap | None = None
    sets_up: bool = False  # A new cluster's first entry raises the log to the newest version.
    make_tick: Callable[[], Tick] = Tick

    def tick(self) -> Tick:
        return self.make_tick()

    def take_over(self, term: int, address: str) -> TakeOver:
        return TakeOver(term, address, self.identify())

    def decide(self, state: State, command: Command, now_ns: int) -> Outcome:
        """Give the core the wall-clock time, and decide the command."""
        if self.wall_ns is not None:
            before_ns = state.soft.clock_offset_ns
            self.apply_soft(state, ClockRead(now_ns, self.wall_ns()))
            if (offset_ns := state.soft.clock_offset_ns) not in (0, before_ns):
                log.warning(
                    "the log's time differs from this host's clock; "
                    "maintenance windows and bookings follow the clock",
                    log_ahead_s=round(offset_ns / SECOND_NS),
                )
        return self.evaluate(state, command, now_ns)

    def due(self, state: State) -> int | None:
        due_ns = Machine.due(self, state)
        read_ns = None if self.wall_ns is None else next_read_ns(state)
        return due_ns if read_ns is None else min(read_ns, read_ns if due_ns is None else due_ns)

    def evaluate(self, state: State, command: Command, now_ns: int) -> Outcome:
        """Decide the command with the core, and check that every master can read its events.

        Refuses: UPGRADE_UNFINISHED if a master is too old for them, and the core's refusals.
        """
        outcome = Machine.evaluate(self, state, command, now_ns)
        if snapshot.SINCE and not isinstance(outcome, Refused):
            if state.version < snapshot.VERSION:  # Otherwise no event can need a newer version.
                needed = needed_by(outcome.events, snapshot.SINCE)
                if objection := validate_upgrade(needed, state.version, self.slowest()):
                    return Refused(Reason.UPGRADE_UNFINISHED, objection)
            if type(command) is TakeOver and self._may_set_up(state):
                set_up = Machine.evaluate(self, state, SetUpCluster(self.bootstrap), now_ns)
                assert not isinstance(set_up, Refused)
                return replace(outcome, events=(*outcome.events, *set_up.events))
        return outcome

    def _may_set_up(self, state: State) -> bool:
        """Return whether a takeover founds the cluster and no master is too old for the set-up.

        With a bootstrap file the set-up does not wait for absent masters, because the cluster would
        have no administrator until the last one starts.
        """
        version = self.slowest().version
        is_supported = version >= snapshot.VERSION or (version == 0 and self.bootstrap is not None)
        return self.sets_up and state.leaderships == 0 and is_supported

    def encode(self, stamp_ns: int, events: Sequence[Event]) -> bytes:
        content = encode_batch(Batch(stamp_ns, tuple(events)))
        return mark(content, needed_by(events, snapshot.SINCE))

    def decode(self, content: bytes) -> tuple[int, Sequence[Event]]:
        """Decode a log entry. An unreadable entry is an error, because skipping it would make the
        replicas diverge.

        Raises: NewerLog, CorruptLog.
        """
        content = unmark(content, snapshot.VERSION)
        try:
            batch = decode_batch(content)
        except Malformed as error:
            raise CorruptLog(f"a log entry cannot be read: {error}") from error
        return batch.stamp_ns, batch.events

    def load(self, content: bytes) -> State:
        """Decode a snapshot. Raises: NewerLog, CorruptLog."""
        try:
            return Machine.load(self, content)
        except (ValueError, msgspec.MsgspecError) as error:
            raise CorruptLog(f"a snapshot of the log cannot be read: {error}") from error
