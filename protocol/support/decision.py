"""The result of a core's `decide`: a decision with its consequences, or a refusal."""

from dataclasses import dataclass
from enum import Enum
from typing import Generic, TypeVar

from protocol.support.records import record

EventT_co = TypeVar("EventT_co", covariant=True)
EffectT_co = TypeVar("EffectT_co", covariant=True)
ReplyT_co = TypeVar("ReplyT_co", covariant=True)


@record
class Decision(Generic[EventT_co, EffectT_co, ReplyT_co]):
    """The consequences of a command, in the order in which they take effect."""

    events: tuple[EventT_co, ...] = ()  # Logged, and applied on every replica.
    soft: tuple[object, ...] = ()  # Changes to leader-local state; never logged.
    effects: tuple[EffectT_co, ...] = ()  # Performed after the events are committed.
    reply: ReplyT_co | None = None


@dataclass(frozen=True, slots=True)
class Refused:
    """A rejected command. The state is unchanged."""

    reason: Enum
    text: str = ""
