"""Forwards messages between schedulers and their executors. Messages are not stored."""

from dataclasses import dataclass

from master.core.decision_builder import Outcome
from master.core.effects import ForwardToExecutor, ForwardToScheduler
from master.core.settings import Settings
from master.core.state import State
from protocol.messages.agent import PassedNote
from protocol.messages.framework import Note
from protocol.model.bounds import check_count
from protocol.model.ids import AgentId, FrameworkId, task_key
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused

MESSAGE_BYTES_MAX = 256 << 10


@dataclass(frozen=True, slots=True)
class PassToExecutor:
    """A message from a scheduler to one of its executors."""

    framework_id: FrameworkId
    note: Note


@dataclass(frozen=True, slots=True)
class PassToFramework:
    """A message from an executor to its scheduler."""

    agent_id: AgentId
    note: PassedNote


def decide_to_executor(
    state: State, command: PassToExecutor, now_ns: int, settings: Settings
) -> Outcome:
    """Forward the message to the executor's agent. Refuses: UNKNOWN_EXECUTOR, TOO_MANY."""
    note = command.note
    task = state.tasks.get(task_key(command.framework_id, note.task_id))
    if task is None or task.is_ended or not task.description.execution.is_executor:
        return Refused(Reason.UNKNOWN_EXECUTOR, f"task {note.task_id[:140]!r} is not an executor")
    if refused := check_count("bytes in a message", len(note.content), MESSAGE_BYTES_MAX):
        return refused
    passed = PassedNote(command.framework_id, note.task_id, note.content)
    return Decision(effects=(ForwardToExecutor(task.agent_id, passed),))


def decide_to_framework(
    state: State, command: PassToFramework, now_ns: int, settings: Settings
) -> Outcome:
    """Forward the message to the scheduler. Refuses: UNKNOWN_EXECUTOR, TOO_MANY."""
    note = command.note
    task = state.tasks.get(task_key(note.framework_id, note.task_id))
    if task is None or task.agent_id != command.agent_id:
        return Refused(Reason.UNKNOWN_EXECUTOR, f"task {note.task_id[:140]!r} is not on this agent")
    if refused := check_count("bytes in a message", len(note.content), MESSAGE_BYTES_MAX):
        return refused
    return Decision(
        effects=(ForwardToScheduler(task.framework_id, Note(note.task_id, note.content)),)
    )
