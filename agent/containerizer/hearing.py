"""What a supervisor hears of its task, up to the command."""

import json
import socket
import struct

from agent.containerizer.runtime_dir import StepError
from agent.containerizer.supervisor.child_setup import READY
from agent.containerizer.supervisor.console import HANDLES_BYTES_MAX

CREDENTIALS = struct.Struct("3i")  # struct ucred: pid, uid, gid
ANSWER_BYTES_MAX = 8192


def await_created(control: socket.socket) -> tuple[int, int]:
    """Return the pids of a command and of its pid 1, both made by a runtime. Raises: StepError."""
    message, ancillary = hear(control)
    if not message.startswith(READY):
        if message:
            raise StepError(*json.loads(message))
        raise StepError("start", "the first process was killed before the command")
    for level, kind, content in ancillary:
        if level == socket.SOL_SOCKET and kind == socket.SCM_CREDENTIALS:
            return int(CREDENTIALS.unpack(content)[0]), int(message.removeprefix(READY))
    raise StepError("start", "the kernel did not tell the first process")


def hear(control: socket.socket) -> tuple[bytes, list[tuple[int, int, bytes]]]:
    """Return the task's next message with what the kernel adds; empty: there is none."""
    space = socket.CMSG_SPACE(CREDENTIALS.size) + socket.CMSG_SPACE(HANDLES_BYTES_MAX)
    try:
        message, ancillary, _, _ = control.recvmsg(ANSWER_BYTES_MAX, space, socket.MSG_CMSG_CLOEXEC)
    except BlockingIOError:
        return b"", []
    except ConnectionResetError:  # it left something unread; its last words come after this
        message, ancillary, _, _ = control.recvmsg(ANSWER_BYTES_MAX, space, socket.MSG_CMSG_CLOEXEC)
    return message, ancillary
