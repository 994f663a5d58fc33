"""What a task may do: whose rights it has, which of root's capabilities, how much of the kernel."""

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
# Of a root that is nobody outside: enough for programs that begin as root and go on as another.
USERNS_ROOT_CAPABILITIES = (
    0,
    1,
    3,
    4,
    5,
    6,
    7,
)  # CHOWN, DAC_OVERRIDE, FOWNER, FSETID, KILL, SETGID, SETUID


def switch_user(account: Account | None, users: int, capabilities: Collection[int]) -> None:
    """Have the rights of an account, and of all capabilities only these.

    `users`: the user namespace in which it is one, or -1. Raises: OSError.
    """
    if users >= 0:
        join_namespaces(users, CLONE_NEWUSER)
        account = account or ROOT
    number = 0
    while number < 64 and (
        number in capabilities or libc.prctl(PR_CAPBSET_DROP, number, 0, 0, 0) == 0
    ):
        number += 1  # up to the last that this kernel knows
    if account is not None:
        libc.prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0)
        os.setgroups(account.groups)
        os.setresgid(account.gid, account.gid, account.gid)
        os.setresuid(account.uid, account.uid, account.uid)
    set_capabilities(capabilities)
    if os.getuid():  # root gets them back with exec, others only so
        for number in capabilities:
            result = libc.prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, number, 0, 0)
            check(int(result), f"prctl capability {number}")


def set_capabilities(capabilities: Collection[int]) -> None:
    """Have these alone. Raises: OSError."""
    kept = sum(1 << number for number in capabilities)
    low, high = kept & 0xFFFFFFFF, kept >> 32
    header = struct.pack("Ii", CAPABILITY_VERSION, 0)
    check(int(libc.capset(header, struct.pack("6I", low, low, low, high, high, high))), "capset")


def needs_root(spec: LaunchSpec) -> bool:
    """Whether a task that runs as root was promised what only the machine's root can do."""
    return bool(spec.capabilities or spec.is_root_writable)


def could_leave_setuid_files(spec: LaunchSpec) -> bool:
    """Whether others on the machine could start what a task writes, with the task's rights.

    Who may change all of its files needs no such program.
    """
    is_writing = any(not is_read_only for _, _, is_read_only in spec.paths)
    return is_writing and not spec.is_root_writable


def choose_capabilities(
    spec: LaunchSpec, account: Account | None, *, has_users: bool
) -> Sequence[int]:
    """Return what a task keeps of root's capabilities, or of those of a root that is one inside."""
    is_root = account is None or account.uid == ROOT.uid
    return USERNS_ROOT_CAPABILITIES if has_users and is_root else spec.capabilities


def limit_resources(limits: Sequence[tuple[str, int, int]]) -> None:
    """Set limits of this process and those after it. Raises: StepError."""
    for name, soft, hard in limits:
        try:
            resource.setrlimit(getattr(resource, f"RLIMIT_{name}"), (_cap(soft), _cap(hard)))
        except (ValueError, OSError, AttributeError):
            highest = resource.getrlimit(getattr(resource, f"RLIMIT_{name}", 0))[1]
            text = f"{name} cannot be {soft}:{hard}, for the agent itself may have {highest}"
            raise StepError("limits", text) from None


def _cap(amount: int) -> int:
    return resource.RLIM_INFINITY if amount >= UNLIMITED else amount
