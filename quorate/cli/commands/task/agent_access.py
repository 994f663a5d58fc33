"""Connect to the agent of a task, with a grant from the masters."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from protocol.errors import Denied
from protocol.messages.operator import IssueGrant, TaskView
from protocol.model.access import DENIED
from protocol.transport.agent_client import connect_with_grant, request_for
from protocol.transport.operator_client import DEADLINE_S, OperatorClient
from quorate.cli.client import connect, identify
from quorate.cli.commands.actions import find_container_task
from quorate.cli.target import CommandError, RefusedError, Target


@asynccontextmanager
async def open_task(
    target: Target, task: str, action: str, *, is_all: bool, detail: str = ""
) -> AsyncIterator[tuple[TaskView, OperatorClient]]:
    """Yield the named task and a client that may perform `action` on it at its agent.

    With `is_all`, the task may have ended. `detail` is recorded in the audit trail.

    Raises: CommandError, Unavailable, Denied.
    """
    masters = await connect(target)
    try:
        view = await find_container_task(masters, task, is_all=is_all, action=action)
        agent = await connect_to_agent(target, masters, view, action, detail)
        try:
            yield view, agent
        finally:
            await agent.close()
    finally:
        await masters.close()


async def connect_to_agent(
    target: Target, masters: OperatorClient, view: TaskView, action: str, detail: str = ""
) -> OperatorClient:
    """Return a client for a task's agent. `masters` must stay open as long as the client does.

    Raises: CommandError, Unavailable, Denied.
    """
    if not view.agent_address:
        raise CommandError(f"the agent {view.status.agent_id} of this task is no longer known")
    return await connect_for(target, masters, request_for(view, action, detail), view.agent_address)


async def connect_for(
    target: Target,
    masters: OperatorClient,
    request: IssueGrant,
    address: str,
    deadline_s: float = DEADLINE_S,
) -> OperatorClient:
    """Return a client for the agent at `address`. Raises: CommandError, Unavailable, Denied."""
    try:
        return await connect_with_grant(masters, identify(target), request, address, deadline_s)
    except Denied as error:
        if error.code in (DENIED, "UNKNOWN_TASK", "NO_GRANT", "TOO_MANY"):
            raise RefusedError(error.text, error.code) from None
        raise
