"""The data of a status reaches only the event readers that could run the task themselves."""

import pytest

from master.core.acl.event_filter import show_event
from master.core.acl.rights import Rights
from master.core.events import TaskUpdated
from master.core.state import State
from protocol.messages.values import AccessRule, TaskStatus
from tests.unit.gateway.test_lists import fill


@pytest.mark.parametrize(
    ("action", "role", "data"),
    [("view", "", b""), ("view", "data", b""), ("run", "data", b"result"), ("run", "web", None)],
)
def test_data_needs_run_or_exec_in_the_role_of_the_task(action, role, data):
    state = State()
    fill(state, agents=1, tasks=1)  # The task has the role data/etl.
    rights = Rights("team", [{role: AccessRule("team", (action,), role)}])
    shown = show_event(
        state, rights, TaskUpdated(TaskStatus("fw-1", "t1", launch=1, data=b"result"))
    )
    assert (shown and shown.status.data) == data
