"""Recognize a task that failed because it may not bind a host port or create a socket.

The kernel returns a bare EPERM and keeps no record of the refusal, so the evidence is the end of
the task's output.
"""

import contextlib
import os
import re
from pathlib import Path

from agent.containerizer.supervisor.log_trim import OUTPUTS
from agent.paths import open_inside
from protocol.messages.values import TaskDescription
from protocol.resources import Resources, format_resources

TAIL_BYTES = 8192  # Enough for a stack trace after the error.
REFUSAL = re.compile(rb"operation not permitted|\beperm\b", re.IGNORECASE)
LISTENING = re.compile(rb"bind|listen|socket|(?<![a-z])port|address", re.IGNORECASE)
NO_SOCKET = re.compile(rb"\bsocket(\(\))?( failed)?: operation not permitted", re.IGNORECASE)
NO_SOCKET_HINT = (
    "its output shows EPERM from socket: raw sockets need --cap NET_RAW, and 32-bit programs that "
    "use socketcall need --no-seccomp"
)


def explain_refused_bind(
    description: TaskDescription, sandbox: Path, *, is_restricted: bool
) -> str:
    """Return a hint if the output suggests a refusal, or "".

    `is_restricted` means that the agent restricts the host ports that tasks bind.
    """
    output = b"\n".join(_read_tail(sandbox, name) for name in OUTPUTS)
    if NO_SOCKET.search(output):
        return NO_SOCKET_HINT
    if description.container.network.is_own or not is_restricted:
        return ""
    command = " ".join(description.command).encode(errors="replace")
    if not REFUSAL.search(output) or not LISTENING.search(output + command):
        return ""
    ports = description.resources.ranges.get("ports")
    held = f"only {format_resources(Resources(ranges={'ports': ports}))}" if ports else "no ports"
    return (
        "its output shows EPERM, which bind returns for a port that is not allocated, and the "
        f"task has {held}: use --ports and $PORT0, or --publish"
    )


def _read_tail(sandbox: Path, name: str) -> bytes:
    """Read the end of a log file. The task may have replaced it with a link or a pipe."""
    with contextlib.suppress(OSError), contextlib.ExitStack() as cleanup:
        directory = os.open(sandbox, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        cleanup.callback(os.close, directory)
        file = open_inside(directory, (name,), os.O_RDONLY)
        cleanup.callback(os.close, file)
        return os.pread(file, TAIL_BYTES, max(0, os.fstat(file).st_size - TAIL_BYTES))
    return b""
