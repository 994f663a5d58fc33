"""The last steps before a command: going where it begins, giving up rights, finding its program."""

import errno
import os
from typing import NoReturn

from agent.containerizer.linux.namespaces import close_on_exec_from, set_no_new_privileges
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
NAME_CHARS_MAX = 100  # of a command, so that what is wrong with it still fits behind
LOOKUP, EXEC = "lookup", "exec"  # the command is not there; it cannot be run


def confine(spec: LaunchSpec, account: Account | None, users: int) -> None:
    """Go where the command begins, and give up what no command in a container may have: the task's
    own, and those that join it.

    We go there before, as other runtimes do, for images name places that their user may not enter,
    and being there opens nothing to it. Raises: StepError, OSError.
    """
    is_there = _enter_directory(spec)
    if account is not None:
        account = account._replace(groups=(*account.groups, *spec.groups))
    switch_user(account, users, choose_capabilities(spec, account, has_users=users >= 0))
    if not is_there and not _enter_directory(spec):  # on some disks only their owner may
        raise StepError("sandbox", "the command may not enter the directory that it begins in")
    limit_resources(spec.process_limits)  # now: the kernel lets nobody raise what binds us
    set_no_new_privileges()
    if spec.is_filtered:
        if could_leave_setuid_files(spec):
            forbid_setuid_modes()
        install_filter(spec.capabilities)


def _enter_directory(spec: LaunchSpec) -> bool:
    """Go where the command begins; False when we may not. Raises: StepError, out of its root too.

    An image may name any path, such as that of a descriptor which its maker hopes we have open.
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


def find_paths(argv: list[str], environment: dict[str, str]) -> list[str]:
    """Return where a command may be; it is given a PATH if it has none. Raises: StepError."""
    if not argv:
        raise StepError(EXEC, "the command is empty")
    environment.setdefault("PATH", PATH_DEFAULT)
    if "/" in argv[0]:
        return [argv[0]]
    return [os.path.join(directory, argv[0]) for directory in environment["PATH"].split(":")]


def run_command(argv: list[str], environment: dict[str, str]) -> NoReturn:
    """Become the command. Raises: StepError."""
    find_paths(argv, environment)
    close_on_exec_from(3)
    try:
        os.execvpe(argv[0], argv, environment)  # noqa: S606 - a shell is not wanted
    except OSError as error:
        raise explain_exec(argv[0], error) from None


def explain_exec(command: str, error: OSError) -> StepError:
    """Return what is wrong with a command that could not be run, as a shell tells it apart."""
    name = command if len(command) <= NAME_CHARS_MAX else f"{command[:NAME_CHARS_MAX]}…"
    if isinstance(error, (FileNotFoundError, NotADirectoryError)):
        if "/" not in command:
            return StepError(LOOKUP, f"{name}: not found in PATH")
        if os.path.exists(command):
            return StepError(EXEC, f"{name}: its interpreter is not there")
        return StepError(LOOKUP, f"{name}: no such file")
    if isinstance(error, PermissionError):
        return StepError(EXEC, f"{name}: not executable")
    if error.errno == errno.ENOEXEC:
        return StepError(EXEC, f"{name}: not executable: neither a program nor begun with #!")
    return StepError(EXEC, f"{name}: {error.strerror}")
