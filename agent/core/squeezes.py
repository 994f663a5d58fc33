"""Squeezes: revocable tasks are told when they get less than they asked for, and when no more."""

from dataclasses import dataclass

from agent.core.effects import SendStatuses
from agent.core.events import StateChanged
from agent.core.state import State
from agent.core.status_updates import Outcome, next_status, plan_retry
from protocol.messages.values import TaskReason
from protocol.support.decision import Decision

PENDING_MAX = 8  # statuses of one launch without acknowledgement; beyond it none tells of this


@dataclass(frozen=True, slots=True)
class TaskSqueezed:
    """A running task is held back, or is not any more."""

    launch: int
    text: str


def decide_squeezed(state: State, command: TaskSqueezed, now_ns: int) -> Outcome:
    """Say so in the stream of its statuses, unless too much waits for the master there."""
    record = state.tasks.get(command.launch)
    if record is None or record.is_ended or not record.is_started:
        return Decision()
    if record.kill or len(record.pending) >= PENDING_MAX:
        return Decision()
    status = next_status(record, record.newest.state, TaskReason.THROTTLED, command.text, now_ns)
    return Decision(
        events=(StateChanged(status, record.start_ticks),),
        effects=(SendStatuses((status,)),),
        soft=plan_retry(state, now_ns),
    )
