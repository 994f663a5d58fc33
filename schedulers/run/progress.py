"""Progress output of `quorate run` on stderr, as text or JSON."""

import json
import sys

from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.model.task import BOOKING_CAUSE, HEALTH, READINESS, describe_checks
from protocol.support.colors import paint, supports_colors
from protocol.support.stdout import print_line
from protocol.support.text import escape

STYLES = {
    TaskState.RUNNING: "green",
    TaskState.FINISHED: "blue",
    TaskState.FAILED: "red",
    TaskState.ERROR: "red",
    TaskState.DROPPED: "red",
    TaskState.GONE: "red",
    TaskState.UNREACHABLE: "red",
}


class ProgressPrinter:
    """Writes one line per event, with colours only on a terminal."""

    def __init__(self, *, is_json: bool) -> None:
        self._is_json = is_json
        self._has_colors = supports_colors(sys.stderr)

    def say(self, text: str, style: str = "dim") -> None:
        """Write a progress message."""
        if self._is_json:
            self._write_json({"message": text})
        else:
            print_line(self._format(f"quorate: {text}", style), sys.stderr)

    def warn(self, text: str) -> None:
        """Write a warning."""
        self.say(text, "yellow")

    def show_status(self, status: TaskStatus) -> None:
        """Write a task's new state."""
        if self._is_json:
            self._write_json(status_fields(status))
            return
        state = self._format(status.state.name, STYLES.get(status.state, "yellow"))
        details = self._format(describe_status(status), "dim")
        print_line(f"{status.framework_id}/{status.task_id} {state}{details}", sys.stderr)

    def print_result(self, lines: list[str], fields: dict[str, object]) -> None:
        """Write the result to stdout. Raises: BrokenPipeError."""
        if self._is_json:
            lines = [_encode(fields)]
        sys.stdout.write("".join(f"{line}\n" for line in lines))
        sys.stdout.flush()

    def _write_json(self, fields: dict[str, object]) -> None:
        print_line(_encode(fields), sys.stderr)

    def _format(self, text: str, style: str) -> str:
        text = "\n".join(map(escape, text.split("\n")))
        return paint(text, style) if self._has_colors else text


def _encode(fields: dict[str, object]) -> str:
    return json.dumps(fields, separators=(",", ":"))


def status_fields(status: TaskStatus) -> dict[str, object]:
    """Return the JSON fields of a status. `exit_code` is null until the command has exited."""
    is_exited = status.reason == TaskReason.COMMAND_EXITED and not status.signal
    return {
        "task": f"{status.framework_id}/{status.task_id}",
        "state": status.state.name,
        "agent": status.agent_id,
        "reason": status.reason.name,
        "message": status.message,
        "exit_code": status.exit_code if is_exited else None,
        "signal": status.signal or None,
        "pid": status.pid or None,
        "health": HEALTH.get(status.health),
        "readiness": READINESS.get(status.readiness),
    }


def describe_status(status: TaskStatus) -> str:
    """Return the text that follows a task's state: where it runs or why it ended."""
    if status.state == TaskState.STARTING and status.message:
        return f" on {status.agent_id}: {status.message}"
    if status.state in (TaskState.STAGING, TaskState.STARTING, TaskState.KILLING):
        return f" on {status.agent_id}"
    if status.state == TaskState.RUNNING:
        parts = [f" on {status.agent_id}", f"pid {status.pid}" if status.pid else ""]
        return ", ".join(filter(None, (*parts, describe_checks(status))))
    if status.state == TaskState.UNREACHABLE:
        return f": agent {status.agent_id} is not responding; waiting (press ctrl-C to stop)"
    if status.reason == TaskReason.PREEMPTED and not status.message.startswith(BOOKING_CAUSE):
        return ": preempted for a role below its fair share"
    if status.reason == TaskReason.REVOKED:
        return ": its revocable resources were revoked"
    if status.message:
        return f": {status.message}"
    if status.signal:
        return f": signal {status.signal}"
    if status.exit_code:
        return f": exit code {status.exit_code}"
    is_plain = status.state == TaskState.FINISHED
    return "" if is_plain else f": {status.reason.name.lower().replace('_', ' ')}"
