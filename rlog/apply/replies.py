"""The types of a command's outcome, and the wire form of refusals and errors."""

from collections.abc import Callable
from typing import Any, Protocol, TypeAlias, TypeVar

from protocol.errors import NotLeader, Overloaded, QuorateError
from protocol.support.decision import Refused

Outcome: TypeAlias = object  # A reply, None, a `Refused` or a `QuorateError`.
C_contra = TypeVar("C_contra", contravariant=True)


class Submit(Protocol[C_contra]):
    """The signature of `ApplyLoop.submit`."""

    def __call__(
        self, command: C_contra, done: Callable[[Any], None] | None = None, size_bytes: int = 512
    ) -> None: ...


def reason_of(outcome: Refused | QuorateError) -> tuple[str, str]:
    """Return the reason code and the text of a refusal or an error."""
    match outcome:
        case Refused():
            return outcome.reason.name, outcome.text
        case NotLeader():
            return "NOT_LEADER", outcome.leader
        case Overloaded():
            return "OVERLOADED", str(outcome)
        case _:
            return "INTERNAL", str(outcome)
