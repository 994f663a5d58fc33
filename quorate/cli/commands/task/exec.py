"""Implementation of `quorate task exec` and `quorate task attach`."""

import os
import shlex
import sys
from collections.abc import Sequence

from protocol.messages.operator import AttachToTask, ExecInTask
from quorate.cli.client import run
from quorate.cli.commands.task.agent_access import open_task
from quorate.cli.commands.task.terminal import join
from quorate.cli.target import CommandError, MisuseError, Target

DETAIL_CHARS_MAX = 200  # The part of a command that the audit trail records.


def run_in_task(
    target: Target,
    task: str,
    command: Sequence[str],
    *,
    has_terminal: bool,
    is_interactive: bool = False,
) -> int:
    """Run a command in a task's container, or in a task of a workload, and return its exit status.

    Raises: CommandError, MisuseError.
    """
    if has_terminal and not (os.isatty(0) and os.isatty(1)):
        if not is_interactive:
            raise MisuseError("--tty needs a terminal on stdin and stdout; omit the flag")
        # Scripts pass -it out of habit, and kubectl continues in the same way.
        sys.stderr.write("quorate: stdin or stdout is not a terminal; continuing without --tty\n")
        has_terminal = False
    try:
        return run(_run_in_task(target, task, command, has_terminal))
    except CommandError as error:
        from quorate.cli.commands.workload.names import find_workload_instead
        from quorate.cli.commands.workload.tasks import choose_running_task

        task = choose_running_task(target, find_workload_instead(target, task, error))
    return run(_run_in_task(target, task, command, has_terminal))


def attach_to_task(target: Target, task: str) -> int:
    """Attach to a task's terminal or streams, and return its exit status.

    Raises: CommandError.
    """
    return run(_attach_to_task(target, task))


async def _run_in_task(
    target: Target, task: str, command: Sequence[str], has_terminal: bool
) -> int:
    detail = shlex.join(command)[:DETAIL_CHARS_MAX]
    async with open_task(target, task, "exec", is_all=False, detail=detail) as (view, agent):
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
        return await join(agent, request, has_terminal=has_terminal)


async def _attach_to_task(target: Target, task: str) -> int:
    async with open_task(target, task, "exec", is_all=False, detail="attach") as (view, agent):
        status = view.status
        request = AttachToTask(framework_id=status.framework_id, task_id=status.task_id)
        has_terminal = view.description.container.console.has_terminal
        return await join(
            agent, request, has_terminal=has_terminal and os.isatty(0), is_attached=True
        )
