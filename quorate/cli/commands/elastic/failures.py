"""Explain why a cluster's task failed, with the last line of its standard error."""

from protocol.errors import QuorateError
from protocol.messages.operator import ListTasks
from protocol.support.text import escape
from quorate.cli.client import fetch_list, run
from quorate.cli.commands.task.logs import read_log
from quorate.cli.target import CommandError, Target

LINE_CHARACTERS_MAX = 500


def explain_failure(target: Target, failure: dict[str, str]) -> str:
    """Return the cause of a failure. The user's own permissions decide whether the log is read."""
    task = failure["taskId"]

    async def read() -> bytes:
        try:
            views = await fetch_list(target, ListTasks(task=task))
            return await read_log(target, views[-1], "stderr") if views else b""
        except (CommandError, QuorateError, OSError):
            return b""

    lines = run(read()).decode(errors="replace").strip().splitlines()
    cause = f": {lines[-1][:LINE_CHARACTERS_MAX]}" if lines else ""
    return escape(f"{failure['message']}{cause} (see `quorate task logs {task} --stderr`)")
