"""The Mesos identities of a framework's native tasks and executors."""

from collections.abc import Callable
from dataclasses import dataclass

from master.core.state import State
from master.core.tasks.lifecycle import find_task
from master.core.tasks.status_updates import HISTORY_MAX
from master.core.validation import RECONCILED_MAX
from protocol.messages.values import TaskDescription, TaskStatus
from protocol.model.ids import FrameworkId
from protocol.model.task import is_ended
from quorate.gateway.mesos.translation import ids
from quorate.gateway.mesos.translation.tasks import executor_id_of, task_id_of
from quorate.gateway.mesos.translation.values import unpack

ENDED_MAX = HISTORY_MAX + RECONCILED_MAX  # Covers the masters' history and one reconciliation.


@dataclass(slots=True)
class TaskEntry:
    native_id: str
    mesos_id: str  # The task id, or the executor id of an executor.
    agent_id: str = ""
    executor: str = ""  # The native id of the task's custom executor.
    executor_id: str = ""  # The executor id in the task's statuses.
    check_type: str = ""  # The type of the task's CheckInfo, if the agent runs one.
    launch: int = 0


class TaskTable:
    """Lists the active and the recently ended tasks.

    The gateway's copy of the state, which lags behind, describes the tasks of earlier sessions.
    """

    def __init__(self, state: Callable[[], State]) -> None:
        self.framework_id = ""
        self._state = state
        self._active: dict[str, TaskEntry] = {}  # By native id.
        self._native_ids: dict[str, str] = {}  # Of active tasks, by native id without the suffix.
        self._ended: dict[str, TaskEntry] = {}  # By native id without the suffix, oldest first.
        self._executors: dict[str, dict[str, TaskEntry]] = {}  # By agent and native prefix.

    def add(self, entry: TaskEntry) -> None:
        self._active[entry.native_id] = entry
        stem = ids.without_suffix(entry.native_id)
        if ids.is_executor_id(stem):
            self._executors.setdefault(entry.agent_id, {})[stem] = entry
        else:
            self._native_ids[stem] = entry.native_id

    def remove(self, entry: TaskEntry) -> None:
        self._active.pop(entry.native_id, None)
        stem = ids.without_suffix(entry.native_id)
        if ids.is_executor_id(stem):
            self.retire_executor(entry)
        elif self._native_ids.get(stem) == entry.native_id:
            del self._native_ids[stem]

    def observe(self, status: TaskStatus) -> TaskEntry:
        """Record a status, and return the entry of its task."""
        entry = self._active.get(status.task_id)
        is_over = is_ended(status.state) or not status.launch
        if entry is None:
            entry = self._ended.get(stem := ids.without_suffix(status.task_id))
            if entry is None or entry.native_id != status.task_id or not entry.agent_id:
                name = entry.mesos_id if entry and ids.is_shortened(stem) else ""
                entry = self._recover(status, name)
                if not is_over:
                    self.add(entry)
        entry.launch = status.launch
        if is_over and status.launch:
            self.remove(entry)
            self._remember(entry)
        return entry

    def get(self, native_id: str) -> TaskEntry | None:
        return self._active.get(native_id)

    def is_active(self, mesos_id: str) -> bool:
        return ids.encode_id(mesos_id) in self._native_ids

    def native_id_of(self, mesos_id: str) -> str:
        """Return the native id of the latest launch of a task, which may be unknown."""
        stem = ids.encode_id(mesos_id)
        if stem in self._native_ids:
            return self._native_ids[stem]
        if stem not in self._ended and ids.is_shortened(stem):
            self._remember(TaskEntry(stem, mesos_id))  # The master's answer has only the hash.
        return self._ended[stem].native_id if stem in self._ended else stem

    def new_native_id(self, mesos_id: str) -> str:
        stem = ids.encode_id(mesos_id)
        is_used = stem in self._ended or self._find_description(stem) is not None
        return ids.encode_reused_id(mesos_id) if is_used else stem

    def find_executor(self, agent_id: str, executor_id: str) -> TaskEntry | None:
        return self._executors.get(agent_id, {}).get(ids.executor_prefix(executor_id))

    def executor_ids(self, agent_id: str) -> list[str]:
        return [each.mesos_id for each in self._executors.get(agent_id, {}).values()]

    def tasks_of(self, agent_id: str, executor_id: str) -> list[str]:
        """Return the native ids of the tasks whose statuses name this executor."""
        wanted = (agent_id, executor_id)
        return [
            n for n, each in self._active.items() if (each.agent_id, each.executor_id) == wanted
        ]

    def retire_executor(self, entry: TaskEntry) -> None:
        """Start a new executor for the next task that names this one."""
        of_agent, stem = (
            self._executors.get(entry.agent_id, {}),
            ids.without_suffix(entry.native_id),
        )
        if of_agent.get(stem) is entry:
            del of_agent[stem]
            if not of_agent:
                del self._executors[entry.agent_id]

    def _remember(self, entry: TaskEntry) -> None:
        if ids.is_executor_id(stem := ids.without_suffix(entry.native_id)):
            return
        self._ended.pop(stem, None)
        self._ended[stem] = entry
        if len(self._ended) > ENDED_MAX:
            del self._ended[next(iter(self._ended))]

    def _recover(self, status: TaskStatus, mesos_id: str) -> TaskEntry:
        description = self._find_description(status.task_id)
        if description is None:
            mesos_id = mesos_id or ids.decode_id(status.task_id)
            return TaskEntry(status.task_id, mesos_id, status.agent_id)
        return describe_task(description, status.agent_id)

    def _find_description(self, native_id: str) -> TaskDescription | None:
        state = self._state()
        framework = state.frameworks.get(FrameworkId(self.framework_id))
        task = find_task(state, framework, native_id) if framework else None
        return task.description if task else None


def describe_task(description: TaskDescription, agent_id: str) -> TaskEntry:
    """Return the entry of a native task. A command task's executor id is its own id in Mesos."""
    mesos_id, has_check = task_id_of(description), any(c.is_readiness for c in description.checks)
    default_executor = ids.decode_id(description.group.name)
    return TaskEntry(
        native_id=description.task_id,
        mesos_id=mesos_id,
        agent_id=agent_id,
        executor=description.execution.executor,
        executor_id=executor_id_of(description) or default_executor or mesos_id,
        check_type=unpack(description.opaque).get("check", {}).get("type", "") if has_check else "",
    )
