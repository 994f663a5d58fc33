"""Implementation of `quorate task exec` and `quorate task attach`."""

import os
import sys
from collections.abc import Sequence

from protocol.messages.operator import AttachToTask, ExecInTask, TaskView
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, identify, run
from quorate.cli.commands.actions import find_container_task
from quorate.cli.commands.task.terminal import join
from quorate.cli.target import CommandError, MisuseError, Target


def run_in_task(
    target: Target,
    task: str,
    command: Sequence[str],
    *,
    has_terminal: bool,
    is_interactive: bool = False,
) -> int:
    """Run a command in a task's container and return its exit status.

    Raises: CommandError, MisuseError.
    """
    if has_terminal and not (os.isatty(0) and os.isatty(1)):
        if not is_interactive:
            raise MisuseError("--tty needs a terminal on stdin and stdout; omit the flag")
        # Scripts pass -it out of habit, and kubectl continues in the same way.
        sys.stderr.write("quorate: stdin or stdout is not a terminal; continuing without --tty\n")
        has_terminal = False
    return run(_run_in_task(target, task, command, has_terminal))


def attach_to_task(target: Target, task: str) -> int:
    """Attach to a task's terminal or streams, and return its exit status.

    Raises: CommandError.
    """
    return run(_attach_to_task(target, task))


async def connect_agent_of(target: Target, task: str) -> tuple[TaskView, OperatorClient]:
    """Return a running task and a client connected to its agent.

    Raises: CommandError, Unavailable.
    """
    masters = await connect(target)
    try:
        view = await find_container_task(masters, task, is_all=False)
    finally:
        await masters.close()
    if not view.agent_address:
        raise CommandError(f"the agent {view.status.agent_id} of this task is no longer known")
    return view, await OperatorClient.connect_agent(view.agent_address, identify(target))


async def _run_in_task(
    target: Target, task: str, command: Sequence[str], has_terminal: bool
) -> int:
    view, agent = await connect_agent_of(target, task)
    size = os.get_terminal_size(0) if has_terminal else os.terminal_size((0, 0))
    request = ExecInTask(
        framework_id=view.status.framework_id,
        task_id=view.status.task_id,
        command=tuple(command),
        has_terminal=has_terminal,
        terminal=os.environ.get("TERM", "") if has_terminal else "",
        rows=size.lines,
        columns=size.columns,
    )
    try:
        return await join(agent, request, has_terminal=has_terminal)
    finally:
        await agent.close()


async def _attach_to_task(target: Target, task: str) -> int:
    view, agent = await connect_agent_of(target, task)
    status = view.status
    request = AttachToTask(framework_id=status.framework_id, task_id=status.task_id)
    has_terminal = view.description.container.console.has_terminal
    try:
        return await join(
            agent, request, has_terminal=has_terminal and os.isatty(0), is_attached=True
        )
    finally:
        await agent.close()
