"""Call an OCI runtime through the command line interface of runc, which the others share."""

import contextlib
import json
import os
import select
import signal

from agent.containerizer.linux.privileges import could_leave_setuid_files
from agent.containerizer.linux.processes import open_pidfd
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
RUNTIME = "runtime"  # The name of the launch step.
RUNTIME_S_MAX = 120.0  # Per command. One takes about 50 ms, or seconds on an overloaded host.
LOG_BYTES_MAX = 64 << 10
EXEC_ERROR_MARKERS = ('exec: "', "executable")  # In errors of runc and crun about the command.
UNRUNNABLE = {
    "no such file": (LOOKUP, "no such file"),
    "not found": (LOOKUP, "no such file"),
    "name too long": (EXEC, "File name too long"),
    "denied": (EXEC, "not executable"),
    "not permitted": (EXEC, "not executable"),  # The command is a directory.
}


def bundle_of(spec: LaunchSpec, directory: str) -> str:
    """Return the directory for config.json and the runtime's state, which hold the environment."""
    return spec.private or directory


def run_runtime(spec: LaunchSpec, directory: str, *arguments: str) -> None:
    """Run a runtime command with the caller's streams. Raises: StepError with its error text."""
    bundle = bundle_of(spec, directory)
    log = f"{bundle}/{LOG}-{os.getpid()}"
    options = ("--root", f"{bundle}/{STATE}", "--log", log, "--log-format", "json")
    argv = (spec.runtime, *options, *arguments)
    pid = os.fork()  # posix_spawn would leave a signal ignored, and the task would inherit that.
    if pid == 0:
        try:
            os.setsid()  # crun does not do this for exec commands, and signals go to the group.
            reset_signals()
            # The runtime's libseccomp may not know all the calls that set a mode.
            if spec.is_filtered and could_leave_setuid_files(spec):
                forbid_setuid_modes()
            os.execve(spec.runtime, argv, {"PATH": PATH_DEFAULT})  # noqa: S606
        finally:
            os._exit(127)
    timed_out = not select.select([open_pidfd(pid)], [], [], RUNTIME_S_MAX)[0]
    if timed_out:
        os.kill(pid, signal.SIGKILL)
    status = os.waitpid(pid, 0)[1]
    logged_error = _take_logged_error(log)
    if timed_out:
        text = f"{spec.runtime} {arguments[0]} did not finish within {RUNTIME_S_MAX:.0f} s"
        raise StepError(RUNTIME, text)
    if status:
        raise StepError(RUNTIME, logged_error or f"{spec.runtime} {arguments[0]} failed")


def check_command(argv: list[str]) -> None:
    """Reject an empty command or one with a null byte. Raises: StepError."""
    if not argv:
        raise StepError(EXEC, "the command is empty")
    if any("\0" in word for word in argv):
        raise StepError(EXEC, "embedded null byte")


def explain_command(command: str, error: StepError) -> StepError:
    """Translate a runtime's error about the command into the native containerizer's error."""
    if not any(marker in error.text for marker in EXEC_ERROR_MARKERS):
        return error
    name = command if len(command) <= NAME_CHARS_MAX else f"{command[:NAME_CHARS_MAX]}…"
    if "found in $PATH" in error.text and "/" not in command:
        return StepError(LOOKUP, f"{name}: not found in PATH")
    for marker, (step, text) in UNRUNNABLE.items():
        if marker in error.text.lower():
            return StepError(step, f"{name}: {text}")
    return error


def delete_container(spec: LaunchSpec, directory: str) -> None:
    """Delete the runtime's state of an exited container."""
    pid = os.fork()
    if pid == 0:
        try:
            hide_unused_cgroups(spec)
            run_runtime(spec, directory, "delete", "--force", spec.container)
        finally:
            os._exit(0)
    os.waitpid(pid, 0)


def _take_logged_error(log: str) -> str:
    """Return the last error in a runtime's JSON log, and remove the log."""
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
