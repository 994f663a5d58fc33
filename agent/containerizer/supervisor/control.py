"""The control socket between a supervisor and the child that it forks to start a container.

The child sends these SOCK_SEQPACKET messages, in this order:

1. The start reply for the agent (`encode_start_reply`). With an OCI runtime it sends USES_RUNTIME
   and then CREATED instead, and waits for GO.
2. The descriptors of the task's standard streams (`console.send_streams`).
3. End of file, because execve(2) closes the socket.

A JSON list `[step, text]` can replace any of them. It reports that a step failed.
"""

import contextlib
import json
import os
import socket
import struct
from typing import NoReturn

from agent.containerizer.runtime_dir import StepError

# The launcher sends both to the child: CGROUPS with the cgroup paths, GO once the limits are set.
CGROUPS, GO = b"cgroups ", b"go"
USES_RUNTIME = b"runtime"
CREATED = b"created "  # Followed by the pid of init. SCM_CREDENTIALS carries the pid of the task.
CREDENTIALS = struct.Struct("3i")  # struct ucred: pid, uid, gid
DESCRIPTORS_MAX = 5
MESSAGE_BYTES_MAX = 8192
TEXT_CHARS_MAX = 500  # JSON needs up to 12 bytes per character, and an error must fit a message.


def receive(control: socket.socket) -> tuple[bytes, dict[int, bytes]]:
    """Return the next message and its ancillary data by type. The message is empty at EOF.

    Raises: StepError if the child reports a failure.
    """
    space = socket.CMSG_SPACE(CREDENTIALS.size) + socket.CMSG_SPACE(4 * DESCRIPTORS_MAX)
    arguments = (MESSAGE_BYTES_MAX, space, socket.MSG_CMSG_CLOEXEC)
    try:
        message, ancillary, _, _ = control.recvmsg(*arguments)
    except ConnectionResetError:  # The child left data unread. Its last message is still queued.
        message, ancillary, _, _ = control.recvmsg(*arguments)
    if message.startswith(b"["):
        raise StepError(*json.loads(message))
    return message, {kind: content for _, kind, content in ancillary}


def encode_start_reply(directory: str, pid_record: bytes) -> bytes:
    """Return the reply that reports a started container to the agent."""
    container = json.dumps(os.path.basename(directory)).encode()
    return b'{"container": %s, "started": %s}' % (container, pid_record)


def exit_with_failure(control: socket.socket, step: str, error: BaseException) -> NoReturn:
    """Report why the command cannot start, and exit. A StepError overrides `step`."""
    try:
        text = str(error)
        if isinstance(error, StepError):
            step, text = error.step, error.text
        elif isinstance(error, OSError) and error.strerror:
            text = f"{error.strerror} [errno {error.errno}]"
            text += f": {error.filename}" if error.filename else ""
        with contextlib.suppress(OSError):  # The receiver is gone.
            control.send(json.dumps([step, text[:TEXT_CHARS_MAX]]).encode())
    finally:  # A forked child must never return into its parent's code.
        os._exit(127)
