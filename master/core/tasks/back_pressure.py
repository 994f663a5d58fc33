"""Flow control for the statuses of tasks in executors, none of which may be dropped.

An agent has at most 8 unacknowledged statuses from an executor per task. The master records them,
but withholds its acknowledgement while the framework is behind. The agent then stops taking
statuses from the executor, so the task's pending updates stay below their limit of 16.
"""

from master.core.records import Task
from master.core.restore_offset import offset_of
from master.core.state import State

BACKLOG_MAX = 4  # With more pending updates of a task, the agent gets no acknowledgement.


def is_backlogged(task: Task, pending: int) -> bool:
    """Return whether the agent must wait while the task has this many pending updates."""
    return pending > BACKLOG_MAX and bool(task.description.execution.executor)


def requires_every_status(state: State, task: Task) -> bool:
    """Return whether the master ignores a status until the agent has resent the earlier ones.

    After a restore, the agent no longer has the statuses that the lost entries acknowledged.
    """
    return bool(task.description.execution.executor) and not offset_of(state, task)
