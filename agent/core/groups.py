"""Task groups: tasks that start together and end together.

The launches of a group have consecutive numbers, so each launch identifies the other members.
"""

from agent.core.state import State, TaskRecord
from protocol.messages.agent import Launch
from protocol.model.task import members_of


def siblings_of(state: State, launch: Launch) -> list[TaskRecord]:
    """Return the other non-terminal members of a launch's group on this agent."""
    if not launch.description.group.size:
        return []
    members = (state.tasks.get(each) for each in _others(launch))
    return [each for each in members if each is not None and not each.is_ended]


def is_complete(state: State, launch: Launch) -> bool:
    """Return whether all other members were accepted. No member starts before that."""
    if not launch.description.group.size:
        return True
    return all(each in state.tasks or each in state.forgotten for each in _others(launch))


def validate_launch(state: State, launch: Launch) -> str:
    """Return an error if another member of the launch's group has already ended, or else ""."""
    if not launch.description.group.size:
        return ""
    for each in _others(launch):
        if each in state.forgotten or (each in state.tasks and state.tasks[each].is_ended):
            return f"its group {launch.description.group.name} has already ended on this agent"
    return ""


def dependents_of(
    state: State, record: TaskRecord, *, has_finished: bool = False
) -> list[TaskRecord]:
    """Return the group members to kill when this task fails, is killed or finishes.

    Until all members are accepted, the end of any member ends the whole group.
    """
    group = record.description.group
    if not group.size:
        return []
    is_survived = not group.is_leading if has_finished else group.is_expendable
    if is_survived and is_complete(state, record.launch_message):
        return []
    return siblings_of(state, record.launch_message)


def _others(launch: Launch) -> list[int]:
    members = members_of(launch.launch, launch.description.group)
    return [each for each in members if each != launch.launch]
