"""User namespaces. Each container maps its 65,536 ids to a range of unprivileged host ids.

The kernel has per-user limits, for example on processes and inotify watches. It charges them to the
host uid, and also to the uid that created the namespace. Each container therefore gets both its own
range and its own creator.
"""

import ctypes
import os

from agent.containerizer.linux.namespaces import CLONE_NEWUSER, check, libc
from agent.containerizer.linux.passwd import ROOT, Account

# No distribution assigns these ids. They stay below 2^31, which some programs read as negative.
USERNS_OWNER_ID_BASE = 1_880_000_000  # Plus a pid, which is at most 2^22.
FIRST_ID, IDS, RANGES = 1_900_000_000, 65_536, 3_774
CLONE_VM, CLONE_VFORK = 0x100, 0x4000
STACK_BYTES = 4096
ANY_CHILD = 0x40000000  # __WALL, which also waits for children without an exit signal.
PR_SET_SECUREBITS, NO_SETUID_FIXUP = 28, 4


def create_userns(owner: int) -> int:
    """Return a new user namespace. Its creator's uid is unique while the pid `owner` is alive.

    The caller must have no signal handlers that could run meanwhile.

    Raises: OSError.
    """
    libc.prctl(PR_SET_SECUREBITS, NO_SETUID_FIXUP, 0, 0, 0)  # Some hosts require capabilities.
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
    """Clone a child that exits at once, and return its pid. Reap it with ANY_CHILD.

    The child has no exit signal, so it stays a zombie even if SIGCHLD is ignored. It only calls
    _exit(2) on its own stack, and uses CLONE_VM because copying the page tables would take ten
    times as long as the rest of `create_userns`.
    """
    stack = ctypes.create_string_buffer(STACK_BYTES)
    top = ctypes.c_void_p(ctypes.addressof(stack) + STACK_BYTES)
    flags |= CLONE_VM | CLONE_VFORK
    return check(int(libc.clone(libc._exit, top, flags, None)), "clone")


def find_first_id(users: int) -> int:
    """Return the host uid of a user namespace's root. For -1 (no namespace), return 0.

    The range follows from the namespace's inode number. The kernel assigns the lowest free number,
    so two live namespaces rarely share a range.
    """
    return FIRST_ID + os.fstat(users).st_ino % RANGES * IDS if users >= 0 else 0


def read_first_id(pid: int) -> int:
    """Return the host uid of root in the user namespace of a containerized process."""
    with open(f"/proc/{pid}/uid_map", encoding="ascii") as file:
        return int(file.read().split()[1])


def find_owner(account: Account | None, first_id: int) -> tuple[int, int]:
    """Return the host uid and gid of an account in the range that starts at `first_id`."""
    account = account or ROOT
    return first_id + account.uid, first_id + account.gid
