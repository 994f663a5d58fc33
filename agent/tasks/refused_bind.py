"""Recognize a task that failed because it may not bind a host port.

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


def explain_refused_bind(description: TaskDescription, sandbox: Path) -> str:
    """Return a hint if the output of a task in the host network suggests a refused bind, or ""."""
    if description.container.network.is_own:
        return ""
    output = b"\n".join(_read_tail(sandbox, name) for name in OUTPUTS)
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
