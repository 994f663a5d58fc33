"""Detects calls that a scheduler retries because it did not receive the response.

An offer id or task id is used only once, so a call is identified by its number and one such id.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from master.core.state import State
from protocol.model.ids import FrameworkId

MADE_MAX = 100  # Recent calls kept per framework, about 15 KB.


@dataclass(frozen=True, slots=True)
class CallMade:
    """A call used this offer id or task id. Calls without a number are not recorded."""

    framework_id: FrameworkId
    call: int
    used: str


def is_repeated(state: State, framework_id: FrameworkId, call: int, names: Iterable[str]) -> bool:
    """Return whether this call was already made in the current subscription."""
    made = state.soft.made.get(framework_id)
    return made is not None and any(made.get(name) == call for name in names)


def apply_call_made(state: State, event: CallMade) -> None:
    if event.call:
        made = state.soft.made.setdefault(event.framework_id, {})
        made[event.used] = event.call
        if len(made) > MADE_MAX:
            del made[next(iter(made))]


APPLY: dict[type, Callable[[State, Any], None]] = {CallMade: apply_call_made}
