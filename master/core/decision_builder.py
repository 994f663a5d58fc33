"""Builds a decision, and batches its effects by recipient."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias, TypeVar

from master.core.allocation.dirty_agents import AgentsDirty
from master.core.effects import (
    ConfirmRegistration,
    ContinueReconciliation,
    Effect,
    EvictFramework,
    KeepVolumes,
    LogGuardState,
    RefuseAgent,
    RemoveVolumes,
    SendAcknowledge,
    SendInverseOffers,
    SendInverseRescinded,
    SendKill,
    SendLaunch,
    SendOffers,
    SendOperations,
    SendPreemptionNotices,
    SendRescinded,
    SendResize,
    SendUpdates,
    SendView,
)
from master.core.events import Event
from master.core.leader_state import SoftEvent, TimerSet
from master.core.settings import Settings
from master.core.timers import TimerKind
from protocol.messages.agent import Kill, Launch, Resize, StatusAcknowledgement
from protocol.messages.framework import InverseOffer, Offer, Recall, Subscribed, Transacted
from protocol.messages.operator import UploadProgress
from protocol.messages.values import OperationStatus, TaskStatus, Volume
from protocol.model.description_size import estimate_description_bytes
from protocol.model.ids import AgentId, FrameworkId, OfferId
from protocol.support.decision import Decision, Refused
from rlog.kv.commands import SpaceReply, SpaceTouched

ITEMS_MAX = 500  # Items in one effect, so that its frame stays small.
BYTES_MAX = 256 << 10  # Launch bytes in one effect. A frame holds 1 MiB.


@dataclass(frozen=True, slots=True)
class ToBeContinued:
    """Reply to a command whose work exceeds one log entry. The caller must submit it again."""


@dataclass(frozen=True, slots=True)
class OperatorReply:
    """Reply to an operator that describes the result of a command."""

    text: str


Reply: TypeAlias = (
    Subscribed | Transacted | ToBeContinued | SpaceReply | OperatorReply | UploadProgress
)
Outcome: TypeAlias = Decision[Event, Effect, Reply] | Refused
K = TypeVar("K")
T = TypeVar("T")


@dataclass(slots=True)
class RareEffects:
    """Operation and volume effects. Few decisions have them, so they are allocated on demand."""

    operations: dict[FrameworkId, list[OperationStatus]] = field(default_factory=dict)
    ensured: dict[AgentId, list[Volume]] = field(default_factory=dict)
    removed: dict[AgentId, list[Volume]] = field(default_factory=dict)


@dataclass(slots=True)
class DecisionBuilder:
    """Collects the events, soft events and effects of one decision. `decision` returns it."""

    now_ns: int
    settings: Settings
    events: list[Event] = field(default_factory=list)
    soft: list[SoftEvent] = field(default_factory=list)
    session_effects: list[EvictFramework | ConfirmRegistration | RefuseAgent] = field(
        default_factory=list
    )
    rescinded: dict[FrameworkId, list[OfferId]] = field(default_factory=dict)
    acknowledgements: dict[AgentId, list[StatusAcknowledgement]] = field(default_factory=dict)
    updates: dict[FrameworkId, list[TaskStatus]] = field(default_factory=dict)
    launches: dict[AgentId, list[Launch]] = field(default_factory=dict)
    kills: dict[AgentId, list[Kill]] = field(default_factory=dict)
    resizes: dict[AgentId, list[Resize]] = field(default_factory=dict)
    offers: dict[FrameworkId, list[Offer]] = field(default_factory=dict)
    inverse_offers: dict[FrameworkId, list[InverseOffer]] = field(default_factory=dict)
    inverse_rescinded: dict[FrameworkId, list[OfferId]] = field(default_factory=dict)
    preemption_notices: dict[FrameworkId, list[Recall]] = field(default_factory=dict)
    views: list[SendView] = field(default_factory=list)
    changed_spaces: list[SpaceTouched] = field(default_factory=list)
    closed: dict[OfferId, None] = field(default_factory=dict)
    guard_notices: list[LogGuardState] = field(default_factory=list)
    unfinished: list[ContinueReconciliation] = field(default_factory=list)
    offers_made: int = 0
    _rare_effects: RareEffects | None = None

    @property
    def rare_effects(self) -> RareEffects:
        if self._rare_effects is None:
            self._rare_effects = RareEffects()
        return self._rare_effects

    def decision(self, reply: Reply | None = None) -> Decision[Event, Effect, Reply]:
        return Decision(tuple(self.events), tuple(self.soft), tuple(self.effects()), reply)

    def set_timer(self, kind: TimerKind, key: tuple[str, ...], after_ns: int) -> None:
        """Set a timer that fires after `after_ns`."""
        self.soft.append(TimerSet(kind, key, self.now_ns + after_ns))

    def mark_dirty(self, *agent_ids: AgentId) -> None:
        """Mark these agents for the next allocation pass."""
        pass_ns = self.now_ns + self.settings.allocation_delay_ns
        self.soft.append(AgentsDirty(agent_ids, pass_ns))

    def effects(self) -> list[Effect]:
        """Return the effects in dependency order: volumes, then launches, then kills."""
        effects: list[Effect] = [*self.guard_notices, *self.session_effects]
        _add_batches(effects, SendRescinded, self.rescinded)
        _add_batches(effects, SendAcknowledge, self.acknowledgements)
        _add_batches(effects, SendUpdates, self.updates)
        effects += self.unfinished
        if self._rare_effects is not None:
            _add_batches(effects, SendOperations, self._rare_effects.operations)
            _add_batches(effects, KeepVolumes, self._rare_effects.ensured)
            _add_batches(effects, RemoveVolumes, self._rare_effects.removed)
        for agent_id, launches in self.launches.items():
            effects += [SendLaunch(agent_id, part) for part in _by_size(launches)]
        _add_batches(effects, SendKill, self.kills)
        _add_batches(effects, SendResize, self.resizes)
        _add_batches(effects, SendOffers, self.offers)
        _add_batches(effects, SendInverseRescinded, self.inverse_rescinded)
        _add_batches(effects, SendInverseOffers, self.inverse_offers)
        _add_batches(effects, SendPreemptionNotices, self.preemption_notices)
        effects += self.views
        effects += self.changed_spaces
        return effects


def put(batches: dict[K, list[T]], recipient: K, item: T) -> None:
    """Append an item to a recipient's batch."""
    batches.setdefault(recipient, []).append(item)


def _add_batches(
    effects: list[Effect], make: Callable[[K, tuple[T, ...]], Effect], batches: dict[K, list[T]]
) -> None:
    for recipient, items in batches.items():
        starts = range(0, len(items), ITEMS_MAX)
        effects += [make(recipient, tuple(items[at : at + ITEMS_MAX])) for at in starts]


def _by_size(launches: Sequence[Launch]) -> Iterator[tuple[Launch, ...]]:
    if len(launches) == 1:
        yield tuple(launches)
        return
    part: list[Launch] = []
    size = 0
    for launch in launches:
        weight = estimate_description_bytes(launch.description)
        if part and (size + weight > BYTES_MAX or len(part) >= ITEMS_MAX):
            yield tuple(part)
            part, size = [], 0
        part.append(launch)
        size += weight
    if part:
        yield tuple(part)
