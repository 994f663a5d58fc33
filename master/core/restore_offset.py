"""Keeps per-task and per-agent counters from repeating a number after a restore or recovery.

A restore turns these counters back, but schedulers and agents remember the numbers of the lost log
entries and would drop the new ones as duplicates. The stored counters keep counting by one, and the
leader adds an offset to the numbers that it sends, which every master derives from the log.
"""

from dataclasses import replace

from master.core.records import Task
from master.core.state import State
from protocol.messages.values import TaskStatus
from rlog.kv.restore_floor import NUMBERS_PER_TERM


def restore_offset(state: State) -> int:
    """Return a number that grows with each restore, or 0 if the log was never restored.

    A restore raises the takeover count to a floor that is a multiple of `NUMBERS_PER_TERM`.
    """
    return state.leaderships - state.leaderships % NUMBERS_PER_TERM if state.log_id else 0


def offset_of(state: State, task: Task) -> int:
    """Return the offset of a task's update and resize numbers. Only older tasks have one."""
    offset = restore_offset(state)
    return offset if task.launch < offset else 0


def outgoing_status(state: State, task: Task, status: TaskStatus) -> TaskStatus:
    """Return a stored status with the sequence number that the framework receives."""
    offset = offset_of(state, task)
    return replace(status, sequence=status.sequence + offset) if offset else status
