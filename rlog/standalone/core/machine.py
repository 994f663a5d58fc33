"""The state machine of a standalone log: spaces, lease expiry and leadership."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, TypeAlias

from protocol.support.decision import Decision, Refused
from rlog.core.timers import AlarmsTaken
from rlog.core.versions import needed_by
from rlog.kv import commands
from rlog.kv.commands import ChangeSpace, LeaseRuns, SpaceReply, SpaceTouched
from rlog.kv.records import SpaceLimits
from rlog.kv.restore_floor import floor_of, resume_spaces
from rlog.standalone.core import versions
from rlog.standalone.core.events import LeadershipTaken, LogEvent, LogFounded, LogRestored
from rlog.standalone.core.state import Soft, State, TimerKind, dump, load

REVISIONS_SKIPPED = 1_000_000_000  # More than a log issues between a backup and its loss.
TICK_TIMERS_MAX = 256  # Keeps a tick short and its log entry small.


@dataclass(frozen=True, slots=True)
class TakeOver:
    """A leader's first command."""

    term: int
    address: str
    log_id: str = ""  # Becomes the log's origin at the first takeover.


@dataclass(frozen=True, slots=True)
class Tick:
    """Expire the leases that were not renewed in time."""


Command: TypeAlias = TakeOver | Tick | ChangeSpace
Outcome: TypeAlias = Decision[LogEvent, SpaceTouched, SpaceReply] | Refused


@dataclass(frozen=True, slots=True)
class Machine:
    """The state machine without the encoding of events, which `rlog.standalone` adds."""

    limits: SpaceLimits = field(default_factory=SpaceLimits)

    def empty(self) -> State:
        return State()

    def decide(self, state: State, command: Command, now_ns: int) -> Outcome:
        match command:
            case ChangeSpace():
                return commands.decide(state.spaces, command, now_ns, self.limits)
            case TakeOver():
                return _decide_take_over(state, command, now_ns)
            case Tick():
                return _decide_tick(state, now_ns)

    def apply(self, state: State, event: LogEvent) -> None:
        _APPLY[type(event)](state, event)
        if versions.SINCE:
            state.version = max(state.version, needed_by((event,), versions.SINCE))

    def apply_soft(self, state: State, event: object) -> None:
        match event:
            case LeaseRuns():
                key = (event.space, event.name)
                state.soft.alarms.set(TimerKind.LEASE_ENDS, key, event.until_ns)
            case AlarmsTaken():
                state.soft.alarms.take(event.count, event.now_ns)

    def drop_soft(self, state: State) -> None:
        state.soft = Soft()

    def take_over(self, term: int, address: str) -> Command:
        return TakeOver(term, address)

    def tick(self) -> Command:
        return Tick()

    def due(self, state: State) -> int | None:
        return state.soft.alarms.next_ns

    def dump(self, state: State) -> bytes:
        return dump(state)

    def load(self, content: bytes) -> State:
        return load(content)


def _decide_take_over(state: State, command: TakeOver, now_ns: int) -> Outcome:
    events: tuple[LogEvent, ...] = (LeadershipTaken(command.term, command.address),)
    if command.log_id and not state.origin:
        events = (*events, LogFounded(command.log_id))
    elif command.log_id and command.log_id != (state.log_id or state.origin):
        restored = LogRestored(REVISIONS_SKIPPED, command.log_id, floor_of(command.term))
        events = (*events, restored)
    return Decision(events, tuple(commands.restart_lease_timers(state.spaces, now_ns)))


def _decide_tick(state: State, now_ns: int) -> Outcome:
    subjects = state.soft.alarms.upcoming(now_ns, TICK_TIMERS_MAX)
    ended = [
        event
        for subject in subjects
        if subject is not None
        for event in commands.end_lease(state.spaces, subject[1])
    ]
    touched = tuple(SpaceTouched(space) for space in dict.fromkeys(each.space for each in ended))
    return Decision(tuple(ended), (AlarmsTaken(len(subjects), now_ns),), touched)


def _apply_leadership_taken(state: State, event: LeadershipTaken) -> None:
    state.term, state.leader = event.term, event.address


def _apply_log_founded(state: State, event: LogFounded) -> None:
    state.origin = event.origin


def _apply_log_restored(state: State, event: LogRestored) -> None:
    state.log_id = event.log_id
    resume_spaces(state.spaces, event.revisions_skipped, event.floor)


def _apply_to_spaces(state: State, event: commands.SpaceEvent) -> None:
    commands.apply(state.spaces, event)


_APPLY: dict[type, Callable[[State, Any], None]] = {
    **dict.fromkeys(commands.APPLY, _apply_to_spaces),
    LeadershipTaken: _apply_leadership_taken,
    LogFounded: _apply_log_founded,
    LogRestored: _apply_log_restored,
}
