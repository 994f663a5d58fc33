"""System calls that Python 3.11 does not wrap: namespaces, clone3, prctl and close_range."""

import ctypes
import os
import signal
import socket
import struct

CLONE_NEWNS, CLONE_NEWCGROUP, CLONE_NEWUTS, CLONE_NEWIPC = 0x20000, 0x2000000, 0x4000000, 0x8000000
CLONE_PARENT, CLONE_INTO_CGROUP = 0x8000, 0x200000000
CLONE_NEWUSER, CLONE_NEWPID, CLONE_NEWNET = 0x10000000, 0x20000000, 0x40000000
NAMESPACE_FLAGS_BY_NAME = {  # The namespaces that an exec command joins, besides the user's.
    "pid": CLONE_NEWPID,
    "mnt": CLONE_NEWNS,
    "uts": CLONE_NEWUTS,
    "ipc": CLONE_NEWIPC,
    "net": CLONE_NEWNET,
    "cgroup": CLONE_NEWCGROUP,
}
SYS_CLONE3, SYS_CLOSE_RANGE = 435, 436  # The same on all architectures but MIPS and Alpha.
SYS_RT_SIGACTION = {"x86_64": 13, "aarch64": 134}
KERNEL_SIGSET_BYTES = 8
SIGSET_BYTES = 128  # sizeof(sigset_t) in the C library
PR_SET_PDEATHSIG, PR_SET_DUMPABLE, PR_SET_NAME = 1, 4, 15
PR_SET_CHILD_SUBREAPER, PR_SET_NO_NEW_PRIVS = 36, 38
CLOSE_RANGE_CLOEXEC = 4
DESCRIPTOR_MAX = 0xFFFFFFFF
HOSTNAME_BYTES_MAX = 64
CLONE_ARGS = struct.Struct("11Q")  # struct clone_args: flags, pidfd, …, exit_signal, …, cgroup

libc = ctypes.CDLL(None, use_errno=True)
for _name in ("capset", "mount", "pivot_root", "prctl", "setns", "syscall", "umount2", "unshare"):
    getattr(libc, _name)  # Resolve the symbol once, not in every forked process.


def check(result: int, operation: str) -> int:
    """Return a C function's result. Raises: OSError from errno if the result is negative."""
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{operation}: {os.strerror(number)}")
    return result


def fork_raw(flags: int = 0) -> int:
    """Fork with clone3(2). With CLONE_PARENT the new process is a sibling of the caller.

    Python's fork handlers do not run, so the caller must be single-threaded.
    """
    number = 0 if flags & CLONE_PARENT else signal.SIGCHLD
    arguments = CLONE_ARGS.pack(flags, 0, 0, 0, number, 0, 0, 0, 0, 0, 0)
    return check(int(libc.syscall(SYS_CLONE3, arguments, CLONE_ARGS.size)), "clone3")


def fork_into_cgroup(directory: str, flags: int = 0) -> int:
    """Fork directly into a v2 cgroup, as `fork_raw` does. Without a directory, call os.fork."""
    if not directory:
        return os.fork()
    group = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    flags |= CLONE_INTO_CGROUP
    signal_number = 0 if flags & CLONE_PARENT else signal.SIGCHLD
    arguments = CLONE_ARGS.pack(flags, 0, 0, 0, signal_number, 0, 0, 0, 0, 0, group)
    pid = check(int(libc.syscall(SYS_CLONE3, arguments, CLONE_ARGS.size)), f"clone3 {directory}")
    os.close(group)
    return pid


def find_foreign_namespaces(pid: int) -> int:
    """Return the CLONE_NEW* flags of the namespaces in which a process differs from the caller."""
    found = 0
    for name, flag in NAMESPACE_FLAGS_BY_NAME.items():
        if os.readlink(f"/proc/{pid}/ns/{name}") != os.readlink(f"/proc/self/ns/{name}"):
            found |= flag
    return found


def open_userns(pid: int) -> int:
    """Open the user namespace of a process. Return -1 if it is the caller's."""
    path = f"/proc/{pid}/ns/user"
    if os.readlink(path) == os.readlink("/proc/self/ns/user"):
        return -1
    return os.open(path, os.O_RDONLY | os.O_CLOEXEC)


def join_namespaces(handle: int, flags: int) -> None:
    """Call setns(2) with a namespace descriptor or a pidfd. Does nothing if `flags` is 0.

    A pid namespace applies only to the caller's future children.
    """
    if flags:
        check(int(libc.setns(handle, flags)), "setns")


def unshare_namespaces(kinds: int) -> None:
    """Call unshare(2) with CLONE_NEW* flags."""
    check(libc.unshare(kinds), "unshare")


def set_hostname(hostname: str) -> None:
    """Set the host name of the UTS namespace, cut to the kernel's limit."""
    socket.sethostname(hostname.encode()[:HOSTNAME_BYTES_MAX].decode(errors="ignore"))


def set_subreaper() -> None:
    """Become the parent of orphaned descendants."""
    check(libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0), "prctl subreaper")


def set_die_with_parent(*, is_bound: bool) -> None:
    """Set or clear SIGKILL as the parent-death signal."""
    number = signal.SIGKILL if is_bound else 0
    check(libc.prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(number), 0, 0, 0), "prctl parent")


def set_process_name(name: str) -> None:
    """Set the name that ps and top show, at most 15 bytes."""
    check(libc.prctl(PR_SET_NAME, name.encode(), 0, 0, 0), "prctl name")


def set_undumpable() -> None:
    """Require CAP_SYS_PTRACE to trace this process or to open its files in /proc."""
    check(libc.prctl(PR_SET_DUMPABLE, 0, 0, 0, 0), "prctl dumpable")


def set_no_new_privileges() -> None:
    check(libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), "prctl no_new_privs")


def close_on_exec_from(first: int) -> None:
    """Mark all descriptors from `first` on as close-on-exec."""
    _close_range(first, DESCRIPTOR_MAX, CLOSE_RANGE_CLOEXEC)


def close_all_but(kept: list[int]) -> None:
    """Close all descriptors that are not in the sorted list `kept`."""
    low = 0
    for descriptor in kept:
        if descriptor > low:
            _close_range(low, descriptor - 1, 0)
        low = descriptor + 1
    _close_range(low, DESCRIPTOR_MAX, 0)


def _close_range(first: int, last: int, flags: int) -> None:
    result = libc.syscall(SYS_CLOSE_RANGE, ctypes.c_uint(first), ctypes.c_uint(last), flags)
    check(int(result), "close_range")


def restore_signal(number: int) -> None:
    """Restore the default action of a signal that the C library reserves and will not change.

    Does nothing on architectures that are not in SYS_RT_SIGACTION.
    """
    call = SYS_RT_SIGACTION.get(os.uname().machine)
    if call is not None:
        action = bytes(32)  # SIG_DFL, no flags, empty mask
        libc.syscall(call, number, action, None, ctypes.c_size_t(KERNEL_SIGSET_BYTES))


def block_all_signals() -> None:
    """Block every signal that can be blocked."""
    _set_signal_mask(b"\xff" * SIGSET_BYTES)


def unblock_all_signals() -> None:
    """Clear the signal mask."""
    _set_signal_mask(bytes(SIGSET_BYTES))


def _set_signal_mask(mask: bytes) -> None:
    # signal.pthread_sigmask would build an enum member for each of the 60 signals in a full mask.
    check(libc.sigprocmask(signal.SIG_SETMASK, mask, None), "sigprocmask")
