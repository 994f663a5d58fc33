"""Groups: tasks that begin together and share their fate.

Launches of a group have numbers that follow each other, so each tells who the others are.
"""

from agent.core.state import State, TaskRecord
from protocol.messages.agent import Launch
from protocol.model.task import members_of


def siblings_of(state: State, launch: Launch) -> list[TaskRecord]:
    """Return the other tasks of a launch's group that are here and have not ended."""
    if not launch.description.group.size:
        return []
    members = (state.tasks.get(each) for each in _others(launch))
    return [each for each in members if each is not None and not each.is_ended]


def is_whole(state: State, launch: Launch) -> bool:
    """Whether all others of its group have been accepted: none is started before."""
    if not launch.description.group.size:
        return True
    return all(each in state.tasks or each in state.forgotten for each in _others(launch))


def fault_of(state: State, launch: Launch) -> str:
    """Why a launch is too late for its group, or nothing."""
    if not launch.description.group.size:
        return ""
    for each in _others(launch):
        if each in state.forgotten or (each in state.tasks and state.tasks[each].is_ended):
            return f"its group {launch.description.group.name} is over on this agent"
    return ""


def bereaved_of(
    state: State, record: TaskRecord, *, has_finished: bool = False
) -> list[TaskRecord]:
    """Return who is to end with a task that fails or is killed, or that has finished.

    Before all have been accepted the loss of any is that of all: they begin together or not.
    """
    group = record.description.group
    if not group.size:
        return []
    is_survived = not group.is_leading if has_finished else group.is_expendable
    if is_survived and is_whole(state, record.order):
        return []
    return siblings_of(state, record.order)


def _others(launch: Launch) -> list[int]:
    members = members_of(launch.launch, launch.description.group)
    return [each for each in members if each != launch.launch]
