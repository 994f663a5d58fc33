"""Isolation: tasks that want less of it go only where the agent's operator allows that."""

from master.core.reasons import Reason
from master.core.records import Agent
from protocol.messages.values import TaskDescription
from protocol.model.task_permissions import fault_of_isolation, find_forbidden, permissions_of
from protocol.support.decision import Refused


def check_isolation(description: TaskDescription, agent: Agent, user: str) -> Refused | None:
    """Refuse what no agent could give, or this one does not; agents look again themselves.

    `user`: whom the task is to run as, if it or its framework names somebody.
    """
    isolation = description.container.isolation
    if fault := fault_of_isolation(isolation):
        text = f"isolation of task {description.task_id}: {fault}"
        return Refused(Reason.BAD_DESCRIPTION, text)
    allowed = permissions_of(agent.isolation)
    if forbidden := find_forbidden(description.container, allowed, user):
        text = f"task {description.task_id} asks for {forbidden}, which agent {agent.id} does not"
        return Refused(Reason.NOT_PERMITTED, f"{text} allow (its setting `allow`)")
    return None
