"""The decision that stops all tasks when the agent's host shuts down."""

from dataclasses import dataclass

from agent.core.executor_tasks import tasks_of
from agent.core.kills import AcceptKill, grace_of, kill_each, kill_of
from agent.core.state import State, TaskRecord
from agent.core.status_updates import Outcome
from protocol.messages.values import TaskReason


@dataclass(frozen=True, slots=True)
class ShutDownHost:
    """Kill all tasks, because the host is shutting down."""


def decide_shutdown(state: State, now_ns: int) -> Outcome:
    """Kill every task with its own grace period. A pending kill keeps its reason.

    The reason is the one that follows a reboot, so every master and scheduler knows it.
    """
    live = (state.tasks[launch] for launch in state.live.values())
    return kill_each(state, (_kill_for_shutdown(state, record) for record in live), now_ns)


def _kill_for_shutdown(state: State, record: TaskRecord) -> AcceptKill:
    # An executor's container must outlast the grace period of each task in it.
    grace_ns = max(grace_of(state, each.description) for each in (record, *tasks_of(state, record)))
    return kill_of(record, TaskReason.AGENT_RESTARTED, "the host shut down", grace_ns)
