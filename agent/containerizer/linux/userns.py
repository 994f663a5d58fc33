"""Users of containers: each container has 65,536 of its own, who are nobody on the machine.

The kernel has limits for each user, such as of processes or of what watches files. It counts by the
id that a user has outside, and for all users of a namespace together by who made that.
"""

import ctypes
import os

from agent.containerizer.linux.namespaces import CLONE_NEWUSER, check, libc
from agent.containerizer.linux.passwd import ROOT, Account

# Ids that no distribution gives to anybody; those above 2^31 are negative to some programs.
USERNS_OWNER_ID_BASE = 1_880_000_000  # and the highest pid, 2^22, behind it
FIRST_ID, IDS, RANGES = 1_900_000_000, 65_536, 3_774
CLONE_VM, CLONE_VFORK = 0x100, 0x4000
STACK_BYTES = 4096
ANY_CHILD = 0x40000000  # __WALL: also one that ends without a signal
PR_SET_SECUREBITS, NO_SETUID_FIXUP = 28, 4


def create_userns(owner: int) -> int:
    """Return a new user namespace, made by an id that nobody else has while `owner` lives.

    Not for who handles signals. Raises: OSError.
    """
    libc.prctl(PR_SET_SECUREBITS, NO_SETUID_FIXUP, 0, 0, 0)  # some machines want capabilities of us
    try:
        os.seteuid(USERNS_OWNER_ID_BASE + owner)
        pid = _clone_zombie(CLONE_NEWUSER)
    finally:
        os.seteuid(0)
        libc.prctl(PR_SET_SECUREBITS, 0, 0, 0, 0)
    try:
        users = os.open(f"/proc/{pid}/ns/user", os.O_RDONLY | os.O_CLOEXEC)
        for name in ("uid_map", "gid_map"):
            handle = os.open(f"/proc/{pid}/{name}", os.O_WRONLY | os.O_CLOEXEC)
            try:
                os.write(handle, f"0 {find_first_id(users)} {IDS}\n".encode())
            finally:
                os.close(handle)
    finally:
        os.waitpid(pid, ANY_CHILD)
    return users


def _clone_zombie(flags: int) -> int:
    """Return a process that has ended, and is there until somebody waits for ANY_CHILD.

    It tells nobody of its end, so it stays though we may ignore that of others.
    It has our memory, for copying that takes ten times as long as all the rest.
    """
    stack = ctypes.create_string_buffer(STACK_BYTES)
    top = ctypes.c_void_p(ctypes.addressof(stack) + STACK_BYTES)
    flags |= CLONE_VM | CLONE_VFORK
    return check(int(libc.clone(libc._exit, top, flags, None)), "clone")


def find_first_id(users: int) -> int:
    """Return who root of a user namespace is outside; -1: root of the machine.

    The kernel numbers namespaces from the lowest number that is free, so hardly two have the same.
    """
    return FIRST_ID + os.fstat(users).st_ino % RANGES * IDS if users >= 0 else 0


def read_first_id(pid: int) -> int:
    """Return who root of a process's user namespace is outside; that is not ours."""
    with open(f"/proc/{pid}/uid_map", encoding="ascii") as file:
        return int(file.read().split()[1])


def find_owner(account: Account | None, first_id: int) -> tuple[int, int]:
    """Return uid and gid that an account has outside."""
    account = account or ROOT
    return first_id + account.uid, first_id + account.gid
