"""Fences: tasks that end when their agent has heard no leading master for too long.

Masters that hear nothing of an agent may give it up, and have what ran there replaced, though it
runs on. Of a task of which there must never be two, the agent ends its copy by itself.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from agent.core.kills import AcceptKill, kill_of
from agent.core.state import State
from agent.core.status_updates import Outcome
from protocol.messages.values import TaskReason
from protocol.support.decision import Decision


@dataclass(frozen=True, slots=True)
class NoteMasters:
    """The agent was taken in by a leading master, or has lost it."""

    is_led: bool


@dataclass(frozen=True, slots=True)
class MastersNoted:
    """Since when no master leads the agent; 0: one does."""

    since_ns: int


def decide_note(state: State, command: NoteMasters, now_ns: int) -> Outcome:
    """Begin to count, go on counting, or stop."""
    return Decision(soft=(MastersNoted(0 if command.is_led else state.leaderless_ns or now_ns),))


def find_cut_off(state: State, now_ns: int) -> dict[int, AcceptKill]:
    """Return the kills of those that may not run on."""
    found = {}
    for launch, end_ns in _ends(state):
        if end_ns <= now_ns:
            text = "its agent heard no leading master for too long"
            found[launch] = kill_of(state.tasks[launch], TaskReason.CUT_OFF, text)
    return found


def due(state: State) -> list[int]:
    """Return when tasks are to end unless a master is heard."""
    return [end_ns for _, end_ns in _ends(state)]


def apply_noted(state: State, event: MastersNoted) -> None:
    state.leaderless_ns = event.since_ns


def _ends(state: State) -> Iterator[tuple[int, int]]:
    if not state.leaderless_ns:
        return
    for launch in state.live.values():
        record = state.tasks[launch]
        if record.description.cut_off_ns and not record.kill:
            yield launch, state.leaderless_ns + record.description.cut_off_ns
