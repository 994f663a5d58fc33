"""Set the user, capabilities and rlimits of a task."""

import os
import resource
import struct
from collections.abc import Collection, Sequence

from agent.containerizer.linux.namespaces import CLONE_NEWUSER, check, join_namespaces, libc
from agent.containerizer.linux.passwd import ROOT, Account
from agent.containerizer.runtime_dir import LaunchSpec, StepError

PR_SET_KEEPCAPS, PR_CAPBSET_DROP, PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE = 8, 24, 47, 2
CAPABILITY_VERSION = 0x20080522
UNLIMITED = (1 << 63) - 1
# The capabilities of root in a user namespace, enough for programs that drop to another user:
# CHOWN, DAC_OVERRIDE, FOWNER, FSETID, KILL, SETGID and SETUID.
USERNS_ROOT_CAPABILITIES = (0, 1, 3, 4, 5, 6, 7)


def switch_user(account: Account | None, users: int, capabilities: Collection[int]) -> None:
    """Switch to an account and drop all other capabilities, from the bounding set too.

    `users` is the user namespace to enter first, or -1.

    Raises: OSError.
    """
    if users >= 0:
        join_namespaces(users, CLONE_NEWUSER)
        account = account or ROOT
    number = 0
    while number < 64 and (
        number in capabilities or libc.prctl(PR_CAPBSET_DROP, number, 0, 0, 0) == 0
    ):
        number += 1  # The drop fails after the last capability that the kernel knows.
    if account is not None:
        libc.prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0)
        os.setgroups(account.groups)
        os.setresgid(account.gid, account.gid, account.gid)
        os.setresuid(account.uid, account.uid, account.uid)
    set_capabilities(capabilities)
    if os.getuid():  # Other users keep capabilities across exec only in the ambient set.
        for number in capabilities:
            result = libc.prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, number, 0, 0)
            check(int(result), f"prctl capability {number}")


def set_capabilities(capabilities: Collection[int]) -> None:
    """Set the effective, permitted and inheritable capabilities. Raises: OSError."""
    kept = sum(1 << number for number in capabilities)
    low, high = kept & 0xFFFFFFFF, kept >> 32
    header = struct.pack("Ii", CAPABILITY_VERSION, 0)
    check(int(libc.capset(header, struct.pack("6I", low, low, low, high, high, high))), "capset")


def needs_root(spec: LaunchSpec) -> bool:
    """Return whether a root task needs the host's root user, and so gets no user namespace."""
    return bool(spec.capabilities or spec.is_root_writable)


def could_leave_setuid_files(spec: LaunchSpec) -> bool:
    """Return whether a task could leave a setuid program on the host for other users to run.

    A task with a writable host root is exempt, because it can change any file anyway.
    """
    is_writing = any(not is_read_only for _, _, is_read_only in spec.paths)
    return is_writing and not spec.is_root_writable


def choose_capabilities(
    spec: LaunchSpec, account: Account | None, *, has_users: bool
) -> Sequence[int]:
    """Return the capabilities that a task keeps."""
    is_root = account is None or account.uid == ROOT.uid
    return USERNS_ROOT_CAPABILITIES if has_users and is_root else spec.capabilities


def limit_resources(limits: Sequence[tuple[str, int, int]]) -> None:
    """Set the rlimits of the calling process. Raises: StepError."""
    for name, soft, hard in limits:
        try:
            resource.setrlimit(getattr(resource, f"RLIMIT_{name}"), (_cap(soft), _cap(hard)))
        except (ValueError, OSError, AttributeError):
            highest = resource.getrlimit(getattr(resource, f"RLIMIT_{name}", 0))[1]
            text = f"cannot set {name} to {soft}:{hard}: the agent's hard limit is {highest}"
            raise StepError("limits", text) from None


def _cap(amount: int) -> int:
    return resource.RLIM_INFINITY if amount >= UNLIMITED else amount
