"""Repeats: calls that a scheduler makes again since it has not heard what became of them.

An offer or a task's id is used once, so a call is known by its number and one of those it used.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from master.core.state import State
from protocol.model.ids import FrameworkId

MADE_MAX = 100  # the newest calls of each framework; about 15 KB


@dataclass(frozen=True, slots=True)
class CallMade:
    """A call has used this offer, or task's id. One without a number is not remembered."""

    framework_id: FrameworkId
    call: int
    used: str


def is_repeated(state: State, framework_id: FrameworkId, call: int, names: Iterable[str]) -> bool:
    """Whether this very call was made before, in the same subscription."""
    made = state.soft.made.get(framework_id)
    return made is not None and any(made.get(name) == call for name in names)


def apply_call_made(state: State, event: CallMade) -> None:
    if event.call:
        made = state.soft.made.setdefault(event.framework_id, {})
        made[event.used] = event.call
        if len(made) > MADE_MAX:
            del made[next(iter(made))]


APPLY: dict[type, Callable[[State, Any], None]] = {CallMade: apply_call_made}
