"""Limits: tasks that have used more than they may are ended, and hear why."""

from dataclasses import dataclass

from agent.core.kills import decide_kill, kill_of
from agent.core.state import State
from agent.core.status_updates import Outcome, find_live
from protocol.messages.values import TaskReason
from protocol.support.decision import Refused

AT_ONCE_NS = 1  # whoever is asked politely goes on writing


@dataclass(frozen=True, slots=True)
class LimitExceeded:
    """A task was found to use more than it may."""

    launch: int
    reason: TaskReason
    message: str


def decide_exceeded(state: State, command: LimitExceeded, now_ns: int) -> Outcome:
    """End the task at once.

    Refuses: UNKNOWN_LAUNCH, ENDED_LAUNCH.
    """
    record = find_live(state, command.launch)
    if isinstance(record, Refused):
        return record
    kill = kill_of(record, command.reason, command.message, AT_ONCE_NS)
    return decide_kill(state, kill, now_ns)
