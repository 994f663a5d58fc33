"""Deletes uploaded content that no task and no stored definition uses.

The leader sweeps periodically. A sweep logs only the content that has come into or gone out of use,
and deletes content that has been out of use for `RETENTION_NS`.
"""

from collections.abc import Callable

from master.core.decision_builder import DecisionBuilder
from master.core.events import ContentRemoved, ContentUsed
from master.core.secrets.records import scopes_of
from master.core.state import State
from master.core.timers import TimerKind
from master.core.uploads.records import entries_of
from protocol.model.bounds import SECOND_NS
from protocol.model.stored_content import (
    HOLD_KEYS,
    fingerprint_of,
    hold_key_of,
)

RETENTION_NS = 86_400 * SECOND_NS
SWEEP_NS = 300 * SECOND_NS  # A sweep visits every task.
EVENTS_MAX = 1000  # They fit in one log entry. The next sweep continues.


def schedule_sweep(builder: DecisionBuilder) -> None:
    """Set the timer to the next multiple of the interval, so that uploads cannot postpone it."""
    builder.set_timer(TimerKind.UPLOAD_SWEEP, (), SWEEP_NS - builder.now_ns % SWEEP_NS)


def on_sweep_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    if not state.uploads:
        return
    is_used = find_uses(state)
    events: list[ContentUsed | ContentRemoved] = []
    for role, digest, content in entries_of(state.uploads):
        is_in_use = content.is_complete and is_used(role, digest)
        if is_in_use != content.is_in_use:
            events.append(ContentUsed(role, digest, is_in_use))
        elif not is_in_use and builder.now_ns - content.used_ns >= RETENTION_NS:
            events.append(ContentRemoved(role, digest))
    builder.events.extend(events[:EVENTS_MAX])
    schedule_sweep(builder)


def find_uses(state: State) -> Callable[[str, str], bool]:
    """Return a function that tells whether a task or a hold needs a role's content."""
    of_tasks = {
        (scope, file.digest)
        for task in state.tasks.values()
        for file in task.description.container.files
        if file.digest and not task.is_ended
        for scope in scopes_of(task.role)
    }
    holds = {
        key: [each.items[key].value for each in state.spaces.by_name.values() if key in each.items]
        for key in HOLD_KEYS
    }

    def is_used(role: str, digest: str) -> bool:
        fingerprint = fingerprint_of(digest)
        values = holds[hold_key_of(fingerprint)]
        return (role, digest) in of_tasks or any(fingerprint in value for value in values)

    return is_used
