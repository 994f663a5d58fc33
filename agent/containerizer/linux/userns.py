"""User namespaces. Each container maps its 65,536 ids to a range of unprivileged host ids.

The kernel has per-user limits, for example on processes and inotify watches. It charges them to the
host uid, and also to the uid that created the namespace. Each container therefore gets both its own
range and its own creator.

The exception is a container with a host path that cannot be idmapped, such as NFS. Its host ids
become the owners of files there, so all such containers use the first range, on every host.

An image may use ids above 65535. Each of them takes the place of one id from 61000 upwards.
"""

import ctypes
import os

from agent.containerizer.linux.namespaces import CLONE_NEWUSER, check, libc
from agent.containerizer.linux.passwd import ROOT, Account
from agent.containerizer.linux.processes import open_pidfd

# No distribution assigns these ids. They stay below 2^31, which some programs read as negative.
USERNS_OWNER_ID_BASE = 1_880_000_000  # Plus a pid, which is at most 2^22.
FIRST_ID, IDS, RANGES = 1_900_000_000, 65_536, 3_774  # Without the shared range at FIRST_ID.
# Distributions and systemd leave these ids unused. The kernel limits an id map to one page.
SPARE_ID, HIGH_IDS_MAX = 61_000, 128
CLONE_VM, CLONE_VFORK = 0x100, 0x4000
STACK_BYTES = 4096
ANY_CHILD = 0x40000000  # __WALL, which also waits for children without an exit signal.
PR_SET_SECUREBITS, NO_SETUID_FIXUP = 28, 4

_with_shared_range: set[int] = set()  # The inode numbers of this process's namespaces that have it.


def create_userns(owner: int, high_ids: tuple[int, ...] = (), *, is_shared: bool = False) -> int:
    """Return a new user namespace. Its creator's uid is unique while the pid `owner` is alive.

    With `is_shared`, it has the shared range, and only the caller and its forks may use it.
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
        # Only a container's child passes these options, and it may be in a pid namespace.
        directory = f"/proc/{_find_host_pid(pid) if high_ids or is_shared else pid}"
        users = os.open(f"{directory}/ns/user", os.O_RDONLY | os.O_CLOEXEC)
        if is_shared:
            _with_shared_range.add(os.fstat(users).st_ino)
        ranges = list_id_ranges(find_first_id(users), high_ids)
        lines = "".join(f"{inside} {outside} {count}\n" for inside, outside, count in ranges)
        for name in ("uid_map", "gid_map"):
            handle = os.open(f"{directory}/{name}", os.O_WRONLY | os.O_CLOEXEC)
            try:
                os.write(handle, lines.encode())
            finally:
                os.close(handle)
    finally:
        os.waitpid(pid, ANY_CHILD)
    return users


def list_id_ranges(first_id: int, high_ids: tuple[int, ...]) -> list[tuple[int, int, int]]:
    """Return a container's id map as triples of a container id, a host id and a count."""
    if not high_ids:
        return [(0, first_id, IDS)]
    rest = SPARE_ID + len(high_ids)
    moved = [(each, first_id + SPARE_ID + index, 1) for index, each in enumerate(high_ids)]
    return [(0, first_id, SPARE_ID), (rest, first_id + rest, IDS - rest), *moved]


def _find_host_pid(pid: int) -> int:
    """Translate a pid of the caller's pid namespace to that of the mounted /proc."""
    handle = open_pidfd(pid)
    try:
        with open(f"/proc/self/fdinfo/{handle}", "rb") as file:
            return next(int(line.split()[1]) for line in file if line.startswith(b"Pid:"))
    finally:
        os.close(handle)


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
    if users < 0:
        return 0
    inode = os.fstat(users).st_ino
    return FIRST_ID if inode in _with_shared_range else FIRST_ID + (1 + inode % RANGES) * IDS


def read_first_id(pid: int) -> int:
    """Return the host uid of root in the user namespace of a containerized process."""
    with open(f"/proc/{pid}/uid_map", encoding="ascii") as file:
        return int(file.read().split()[1])


def find_owner(
    account: Account | None, first_id: int, high_ids: tuple[int, ...]
) -> tuple[int, int]:
    """Return the host uid and gid of an account in the range that starts at `first_id`."""
    account = account or ROOT
    offsets = {each: SPARE_ID + index for index, each in enumerate(high_ids) if first_id}
    uid, gid = (first_id + offsets.get(each, each) for each in (account.uid, account.gid))
    return uid, gid
