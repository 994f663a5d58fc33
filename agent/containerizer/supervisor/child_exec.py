"""The last steps before a task's command or an exec command: reset state, drop privileges, exec."""

import errno
import os
import signal
from typing import NoReturn

from agent.containerizer.linux.namespaces import (
    close_on_exec_from,
    set_no_new_privileges,
    unblock_all_signals,
)
from agent.containerizer.linux.passwd import Account
from agent.containerizer.linux.privileges import (
    choose_capabilities,
    could_leave_setuid_files,
    limit_resources,
    switch_user,
)
from agent.containerizer.linux.seccomp import forbid_setuid_modes, install_filter
from agent.containerizer.runtime_dir import LaunchSpec, StepError

PATH_DEFAULT = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
NAME_CHARS_MAX = 100  # A longer command name is cut, so that the reason still fits the error.
LOOKUP, EXEC = "lookup", "exec"  # Failed steps: the command was not found, or is not executable.
# Python or the launcher handles or ignores these signals.
HANDLED_SIGNALS = (signal.SIGPIPE, signal.SIGXFSZ, signal.SIGTERM, signal.SIGHUP)


def reset_process_state(oom_score: str) -> None:
    """Undo the launcher's signal handling, OOM protection and umask."""
    reset_signals()
    write_oom_score(oom_score)
    os.umask(0o022)


def reset_signals() -> None:
    """Restore the default signal actions and mask, as a command expects them."""
    for number in HANDLED_SIGNALS:
        signal.signal(number, signal.SIG_DFL)
    unblock_all_signals()


def write_oom_score(value: str) -> None:
    """Set this process's oom_score_adj. It is only a hint, so errors are ignored."""
    try:
        handle = os.open("/proc/self/oom_score_adj", os.O_WRONLY | os.O_CLOEXEC)
        os.write(handle, value.encode())
        os.close(handle)
    except OSError:
        return


def open_output(sandbox: str, account: Account | None) -> None:
    """Redirect stdin from /dev/null, and stdout and stderr to their files in the sandbox."""
    handle = os.open("/dev/null", os.O_RDONLY)
    os.dup2(handle, 0)
    flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
    for target, name in ((1, "stdout"), (2, "stderr")):
        handle = os.open(f"{sandbox}/{name}", flags, 0o644)
        if account is not None:
            os.fchown(handle, account.uid, account.gid)
        os.dup2(handle, target)


def confine(spec: LaunchSpec, account: Account | None, userns: int) -> None:
    """Enter the working directory, switch user, set rlimits and install the seccomp filters.

    The directory is entered before the user changes, as in other runtimes. Some images name a
    working directory that their user cannot enter, and being there grants no access.

    Raises: StepError, OSError.
    """
    is_there = _enter_directory(spec)
    if account is not None:
        account = account._replace(groups=(*account.groups, *spec.groups))
    switch_user(account, userns, choose_capabilities(spec, account, has_users=userns >= 0))
    if not is_there and not _enter_directory(spec):  # Some file systems admit only the owner.
        raise StepError("sandbox", "the task's user may not enter the working directory")
    limit_resources(spec.process_limits)  # Unprivileged by now: the agent's hard limits apply.
    set_no_new_privileges()
    if spec.is_filtered:
        if could_leave_setuid_files(spec):
            forbid_setuid_modes()
        install_filter(spec.capabilities)


def _enter_directory(spec: LaunchSpec) -> bool:
    """Change to the working directory. Return False if permission is denied.

    An image can name any path, such as /proc/self/fd/N to escape through a leaked descriptor.
    getcwd(3) fails for a directory outside the root.

    Raises: StepError.
    """
    directory = spec.working_directory or spec.sandbox
    try:
        os.chdir(directory)
        os.getcwd()
    except PermissionError:
        return False
    except OSError as error:
        raise StepError("sandbox", f"{directory}: {error.strerror}") from None
    return True


def run_command(argv: list[str], environment: dict[str, str]) -> NoReturn:
    """Execute the command, with a default PATH if it has none. Raises: StepError, ValueError."""
    if not argv or not argv[0]:
        raise StepError(EXEC, "the command is empty")
    environment.setdefault("PATH", PATH_DEFAULT)
    close_on_exec_from(3)
    try:
        os.execvpe(argv[0], argv, environment)  # noqa: S606
    except OSError as error:
        raise explain_exec(argv[0], error) from None


def explain_exec(command: str, error: OSError) -> StepError:
    """Classify an exec error as a shell does: not found (LOOKUP) or not executable (EXEC)."""
    name = command if len(command) <= NAME_CHARS_MAX else f"{command[:NAME_CHARS_MAX]}…"
    if isinstance(error, (FileNotFoundError, NotADirectoryError)):
        if "/" not in command:
            return StepError(LOOKUP, f"{name}: not found in PATH")
        if os.path.exists(command):
            return StepError(EXEC, f"{name}: its interpreter was not found")
        return StepError(LOOKUP, f"{name}: no such file")
    if isinstance(error, PermissionError):
        return StepError(EXEC, f"{name}: not executable")
    if error.errno == errno.ENOEXEC:
        return StepError(EXEC, f"{name}: not executable: unknown format and no #! line")
    return StepError(EXEC, f"{name}: {error.strerror}")
