"""Validation of a task's executor and task group against the rest of an accept."""

from collections.abc import Mapping
from dataclasses import replace

from master.core.events import TaskLaunched
from master.core.records import Framework
from master.core.state import State
from protocol.messages.values import Group, TaskDescription
from protocol.model.ids import AgentId, check_id, task_key
from protocol.model.reasons import Reason
from protocol.model.task import GROUP_MAX
from protocol.support.decision import Refused


def check_executor(
    state: State,
    framework: Framework,
    agent_id: AgentId,
    launched: Mapping[str, TaskLaunched],
    description: TaskDescription,
) -> Refused | None:
    """Check that the task's executor runs on this agent or is launched earlier in the accept."""
    name = description.execution.executor
    if not name:
        return None
    if event := launched.get(name):
        found, where = event.description, event.agent_id
    else:
        task = state.tasks.get(task_key(framework.id, name))
        if task is None or task.is_ended or task.kill:
            text = f"executor {name} of task {description.task_id} is not running or is stopping"
            return Refused(Reason.UNKNOWN_EXECUTOR, text)
        found, where = task.description, task.agent_id
    if not found.execution.is_executor:
        text = f"task {name} is not an executor and cannot run task {description.task_id}"
        return Refused(Reason.UNKNOWN_EXECUTOR, text)
    if where != agent_id:
        text = f"executor {name} of task {description.task_id} runs on agent {where}, the offers "
        return Refused(Reason.UNKNOWN_EXECUTOR, f"{text}are for {agent_id}")
    return None


class GroupValidator:
    """Checks that the task groups in an accept are complete and in order."""

    def __init__(self) -> None:
        self._next: Group | None = None  # The member that must come next, inside a group.
        self._names: dict[str, None] = {}

    def add(self, description: TaskDescription) -> Refused | None:
        """Check the next task of the accept. Refuses: BAD_GROUP."""
        group = description.group
        if not group.size:
            return self.close()
        member = replace(group, is_expendable=False, is_leading=False)
        if self._next is not None and member != self._next:
            return self.close()
        if self._next is None and (error := self._validate(group)):
            text = f"task {description.task_id} is in group {group.name[:140]!r}: {error}"
            return Refused(Reason.BAD_GROUP, text)
        self._names[group.name] = None
        is_last = group.place == group.size - 1
        self._next = None if is_last else replace(member, place=group.place + 1)
        return None

    def close(self) -> Refused | None:
        """Check that the current group is complete. Refuses: BAD_GROUP."""
        missing = self._next
        if missing is None:
            return None
        text = (
            f"group {missing.name} has {missing.size} tasks, which must be consecutive in "
            f"one accept; its task {missing.place} is missing"
        )
        return Refused(Reason.BAD_GROUP, text)

    def _validate(self, group: Group) -> str:
        if error := check_id(group.name):
            return error
        if group.size > GROUP_MAX:
            return f"it has {group.size} tasks, at most {GROUP_MAX} are allowed"
        if group.place:
            return f"its task 0 must be launched first, not task {group.place}"
        return "the accept has another group of that name" if group.name in self._names else ""
