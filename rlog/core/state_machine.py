"""The interface that a state machine implements to be driven by the apply loop."""

from collections.abc import Sequence
from typing import Protocol, TypeVar

from protocol.support.decision import Decision, Refused


class Timestamped(Protocol):
    """A state with the timestamp, in nanoseconds, of the last events applied to it."""

    now_ns: int


S = TypeVar("S", bound=Timestamped)
C = TypeVar("C")
E = TypeVar("E")
F = TypeVar("F")
R = TypeVar("R")
F_co = TypeVar("F_co", covariant=True)
R_co = TypeVar("R_co", covariant=True)


class StateMachine(Protocol[S, C, E, F_co, R_co]):
    """A deterministic state machine that decides commands and applies events without I/O.

    The loop sets `state.now_ns` before it calls `decide` or `apply`.
    """

    def empty(self) -> S:
        """Return the state before the first event."""

    def decide(self, state: S, command: C, now_ns: int) -> Decision[E, F_co, R_co] | Refused:
        """Return the command's consequences or a refusal. Must not modify the state."""

    def apply(self, state: S, event: E) -> None:
        """Apply a logged event. Must accept every logged event and ignore leader-local state."""

    def apply_soft(self, state: S, event: object) -> None:
        """Apply an event that is never logged and changes only leader-local (soft) state."""

    def drop_soft(self, state: S) -> None:
        """Discard all leader-local state."""

    def take_over(self, term: int, address: str) -> C:
        """Return a leader's first command. This may be called more than once in a term."""

    def tick(self) -> C:
        """Return the command that handles expired timers."""

    def due(self, state: S) -> int | None:
        """Return when `tick` next has work. Called after every batch; keep it cheap."""

    def encode(self, stamp_ns: int, events: Sequence[E]) -> bytes:
        """Encode one batch of events as a log payload."""

    def decode(self, content: bytes) -> tuple[int, Sequence[E]]:
        """Decode a log payload into its timestamp and events."""

    def dump(self, state: S) -> bytes:
        """Encode the durable part of the state as a snapshot."""

    def load(self, content: bytes) -> S:
        """Decode a snapshot that `dump` wrote."""
