"""Groups of tasks: launched whole and in one piece, so that agents know them by their numbers."""

from dataclasses import replace

from master.core.reasons import Reason
from protocol.groups import GROUP_MAX
from protocol.messages.values import Group, TaskDescription
from protocol.model.ids import check_id
from protocol.support.decision import Refused


class Roll:
    """Calls the tasks of one accept, in their order."""

    def __init__(self) -> None:
        self._next: Group | None = None  # whom the group that is being called lacks
        self._names: dict[str, None] = {}

    def call(self, description: TaskDescription) -> Refused | None:
        """Take the next task. Refuses: BAD_GROUP."""
        group = description.group
        told = replace(group, is_expendable=False, is_leading=False)
        if self._next is not None and told != self._next:
            return self.close()
        if not group.size:
            return None
        if self._next is None and (fault := self._fault_of(group)):
            text = f"task {description.task_id} is of group {group.name[:140]!r}: {fault}"
            return Refused(Reason.BAD_GROUP, text)
        self._names[group.name] = None
        is_last = group.place == group.size - 1
        self._next = None if is_last else replace(told, place=group.place + 1)
        return None

    def close(self) -> Refused | None:
        """Refuse what is not whole: BAD_GROUP."""
        lacked = self._next
        if lacked is None:
            return None
        text = (
            f"group {lacked.name} has {lacked.size} tasks, to be launched one after the other in "
            f"one accept; its task {lacked.place} is missing"
        )
        return Refused(Reason.BAD_GROUP, text)

    def _fault_of(self, group: Group) -> str:
        if fault := check_id(group.name):
            return fault
        if group.size > GROUP_MAX:
            return f"it has {group.size} tasks, at most {GROUP_MAX} are allowed"
        if group.place:
            return f"its task 0 is to be launched first, not task {group.place}"
        return "another group of the accept has that name" if group.name in self._names else ""
