"""Translates the status that a Mesos executor reports into a native one."""

import base64
from typing import Any

import msgspec

from protocol.messages.executor import ExecutorStatus
from protocol.messages.values import Label, TaskState
from protocol.model.status_details import OPAQUE_BYTES_MAX
from schedulers.executor_session import MESSAGE_CHARACTERS_MAX

UUID_BYTES = 16
STATES = {
    **dict.fromkeys(("TASK_STARTING", "TASK_RUNNING", "TASK_KILLING"), TaskState.RUNNING),
    "TASK_FINISHED": TaskState.FINISHED,
    "TASK_KILLED": TaskState.KILLED,
    **dict.fromkeys(
        ("TASK_FAILED", "TASK_ERROR", "TASK_LOST", "TASK_DROPPED", "TASK_GONE"), TaskState.FAILED
    ),
}
# The gateway lays these fields over its translation of the native status.
KEPT_FIELDS = ("state", "source", "reason", "healthy", "timestamp", "check_status", "limitation")
KEPT_MESSAGE_BYTES_MAX = OPAQUE_BYTES_MAX * 3 // 4


def validate_status(status: dict[str, Any]) -> None:
    """Raises: ValueError if an executor may not report this status."""
    if len(base64.b64decode(status.get("uuid", ""))) != UUID_BYTES:
        raise ValueError(f"the status needs a uuid of {UUID_BYTES} bytes")
    if status["state"] not in STATES:
        raise ValueError(f"an executor cannot report {status['state']}")
    if status.get("source", "SOURCE_EXECUTOR") != "SOURCE_EXECUTOR":
        raise ValueError(
            f"the source of the status must be SOURCE_EXECUTOR, not {status['source']}"
        )


def read_status(launch: int, status: dict[str, Any]) -> ExecutorStatus:
    """Return the native form of a valid status."""
    kept = {name: status[name] for name in KEPT_FIELDS if name in status}
    message = status.get("message", "")
    # The agent escapes and truncates the native message, which may be a stack trace.
    if len(message) > MESSAGE_CHARACTERS_MAX or not message.isprintable():
        kept["message"] = _truncate(message)
    labels = status.get("labels", {}).get("labels", ())
    return ExecutorStatus(
        launch=launch,
        state=STATES[status["state"]],
        message=message,
        data=base64.b64decode(status.get("data", "")),
        labels=tuple(Label(each["key"], each.get("value", "")) for each in labels),
        opaque=msgspec.json.encode(kept),
    )


def _truncate(message: str) -> str:
    message = message[:KEPT_MESSAGE_BYTES_MAX]
    while len(msgspec.json.encode(message)) > KEPT_MESSAGE_BYTES_MAX:
        message = message[: len(message) * 9 // 10]
    return message
