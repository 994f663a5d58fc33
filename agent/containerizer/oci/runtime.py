"""Asking an OCI runtime for something: by the command line that all of them have from runc."""

import contextlib
import json
import os
import select
import signal

from agent.containerizer.linux.privileges import could_leave_setuid_files
from agent.containerizer.linux.seccomp import forbid_setuid_modes
from agent.containerizer.oci.cgroups import hide_unused_cgroups
from agent.containerizer.runtime_dir import LaunchSpec, StepError
from agent.containerizer.supervisor.child_exec import (
    EXEC,
    LOOKUP,
    NAME_CHARS_MAX,
    PATH_DEFAULT,
    reset_signals,
)

STATE, LOG, CONFIGURATION = "runtime", "runtime.log", "config.json"
RUNTIME = "runtime"  # the step of a launch
RUNTIME_S_MAX = 120.0  # of one command; they take some 50 ms, and seconds on a machine in distress
LOG_BYTES_MAX = 64 << 10
EXEC_ERROR_MARKERS = ('exec: "', "executable")  # so runc and crun speak of these
UNRUNNABLE = {
    "no such file": (LOOKUP, "no such file"),
    "not found": (LOOKUP, "no such file"),
    "name too long": (EXEC, "File name too long"),
    "denied": (EXEC, "not executable"),
    "not permitted": (EXEC, "not executable"),  # a directory
}


def run_runtime(spec: LaunchSpec, directory: str, *words: str) -> None:
    """Run one command of the runtime; its streams are ours. Raises: StepError in its words."""
    log = f"{directory}/{LOG}-{os.getpid()}"
    options = ("--root", f"{directory}/{STATE}", "--log", log, "--log-format", "json")
    argv = (spec.runtime, *options, *words)
    pid = os.fork()  # posix_spawn would have a signal ignored, and so would the command
    if pid == 0:
        try:
            os.setsid()  # crun does not for commands that join, which can be signalled so
            reset_signals()
            if spec.is_filtered and could_leave_setuid_files(
                spec
            ):  # it may not know all such calls
                forbid_setuid_modes()
            os.execve(spec.runtime, argv, {"PATH": PATH_DEFAULT})  # noqa: S606
        finally:
            os._exit(127)
    is_late = not select.select([os.pidfd_open(pid)], [], [], RUNTIME_S_MAX)[0]
    if is_late:
        os.kill(pid, signal.SIGKILL)
    status = os.waitpid(pid, 0)[1]
    logged_error = _take_logged_error(log)
    if is_late:
        text = f"{spec.runtime} {words[0]} did not end within {RUNTIME_S_MAX:.0f} s"
        raise StepError(RUNTIME, text)
    if status:
        raise StepError(RUNTIME, logged_error or f"{spec.runtime} {words[0]} failed")


def check_command(argv: list[str]) -> None:
    """See that there is something that can be run at all. Raises: StepError."""
    if not argv:
        raise StepError(EXEC, "the command is empty")
    if any("\0" in word for word in argv):
        raise StepError(EXEC, "embedded null byte")


def explain_command(command: str, error: StepError) -> StepError:
    """Return what is wrong with a command, in our words, if that is what a runtime means."""
    if not any(words in error.text for words in EXEC_ERROR_MARKERS):
        return error
    name = command if len(command) <= NAME_CHARS_MAX else f"{command[:NAME_CHARS_MAX]}…"
    if "found in $PATH" in error.text and "/" not in command:
        return StepError(LOOKUP, f"{name}: not found in PATH")
    for words, (step, text) in UNRUNNABLE.items():
        if words in error.text.lower():
            return StepError(step, f"{name}: {text}")
    return error


def delete_container(spec: LaunchSpec, directory: str) -> None:
    """Have the runtime forget a container that has ended."""
    pid = os.fork()
    if pid == 0:
        try:
            hide_unused_cgroups(spec)
            run_runtime(spec, directory, "delete", "--force", spec.container)
        finally:
            os._exit(0)
    os.waitpid(pid, 0)


def _take_logged_error(log: str) -> str:
    """Return the last error that a runtime has logged, and remove its log."""
    try:
        with open(log, "rb") as file:
            lines = file.read(LOG_BYTES_MAX).splitlines()
        os.unlink(log)
    except OSError:
        return ""
    for line in reversed(lines):
        with contextlib.suppress(ValueError, KeyError):
            entry = json.loads(line)
            if entry["level"] in ("error", "fatal"):
                return str(entry["msg"])
    return ""
