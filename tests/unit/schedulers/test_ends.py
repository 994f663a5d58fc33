"""Every end of a task has one classification."""

import pytest

from protocol.messages.values import TaskReason, TaskState, TaskStatus
from schedulers.ends import END_BY_REASON, TaskEnd, classify_end, describe_end


def test_every_reason_is_classified():
    assert set(END_BY_REASON) == set(TaskReason)


@pytest.mark.parametrize(
    ("state", "reason", "end"),
    [
        ("FINISHED", "COMMAND_EXITED", "succeeded"),
        ("FAILED", "COMMAND_EXITED", "failed"),
        ("KILLED", "UNHEALTHY", "failed"),
        ("FAILED", "NONE", "failed"),
        ("ERROR", "INVALID_TASK", "invalid"),
        ("KILLED", "KILLED_BY_OPERATOR", "cancelled"),
        ("KILLED", "NONE", "cancelled"),
        ("KILLED", "PREEMPTED", "interrupted"),
        ("KILLED", "AGENT_DRAINING", "interrupted"),
        ("FAILED", "AGENT_RESTARTED", "interrupted"),
        ("FAILED", "SUPERVISOR_LOST", "lost"),
        ("GONE", "AGENT_DRAINING", "lost"),
        ("UNREACHABLE", "AGENT_UNREACHABLE", "lost"),
        ("DROPPED", "LAUNCH_FAILED", "not_started"),
    ],
)
def test_state_and_reason_give_the_end(state, reason, end):
    assert classify_end(TaskStatus(state=TaskState[state], reason=TaskReason[reason])) == end


def test_launch_without_a_status_is_lost():
    assert classify_end(None) is TaskEnd.LOST


def test_description_prefers_the_message_to_the_reason_and_the_state():
    state, reason = TaskState.FAILED, TaskReason.MEMORY_LIMIT
    assert describe_end(TaskStatus(state=state, reason=reason, message="no memory")) == "no memory"
    assert describe_end(TaskStatus(state=state, reason=reason)) == "memory limit"
    assert describe_end(TaskStatus(state=state)) == "failed"
