"""Starting: how far a launch is whose container waits for what is brought from elsewhere."""

from dataclasses import dataclass

from agent.core.effects import SendStatuses
from agent.core.events import StateChanged
from agent.core.reasons import Reason
from agent.core.state import State
from agent.core.status_updates import Outcome, find_live, next_status, plan_retry
from protocol.messages.values import TaskReason, TaskState
from protocol.support.decision import Decision, Refused


@dataclass(frozen=True, slots=True)
class Progressed:
    """Something is on its way for a launch."""

    launch: int
    text: str


def decide_progressed(state: State, command: Progressed, now_ns: int) -> Outcome:
    """Tell whoever waits for the task.

    Refuses: UNKNOWN_LAUNCH, ENDED_LAUNCH, KNOWN_LAUNCH when it runs or is to end: this is old.
    """
    record = find_live(state, command.launch)
    if isinstance(record, Refused):
        return record
    if record.is_started or record.kill:
        return Refused(Reason.KNOWN_LAUNCH, f"launch {command.launch}")
    status = next_status(record, TaskState.STARTING, TaskReason.NONE, command.text, now_ns)
    return Decision(
        events=(StateChanged(status, record.start_ticks),),
        effects=(SendStatuses((status,)),),
        soft=plan_retry(state, now_ns),
    )
