"""Checks the registration of an agent that sent a digest in place of its tasks."""

from master.core.records import Task
from master.core.restore_offset import offset_of
from master.core.state import State
from protocol.messages.agent import RegisterAgent as Registration
from protocol.model.ids import AgentId
from protocol.model.reasons import Reason
from protocol.model.task_digest import digest_tasks
from protocol.support.decision import Refused


def match_digest(state: State, register: Registration) -> list[Task] | Refused:
    """Return the agent's active tasks if a full registration would change none of them.

    Refuses: TASKS_DIFFER, after which the agent registers with all its tasks.
    """
    agent = state.agents.get(AgentId(register.agent_id))
    if agent is not None and not register.tasks:
        tasks = [state.tasks[key] for key in agent.tasks]
        known = digest_tasks((task.key, task.launch, task.agent_sequence) for task in tasks)
        if known == register.tasks_digest and all(_is_settled(state, task) for task in tasks):
            return tasks
    text = f"the tasks of agent {register.agent_id} need reconciling; register with all of them"
    return Refused(Reason.TASKS_DIFFER, text)


def _is_settled(state: State, task: Task) -> bool:
    """Return whether the task has no pending command and is in the state that its agent reported.

    A task from before a restore is never settled, because the log may have lost its resize.
    """
    is_commanded = task.kill is not None or task.resize is not None
    return not is_commanded and task.status.state is task.reported and not offset_of(state, task)
