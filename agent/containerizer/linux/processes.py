"""Find, identify and kill processes through /proc and pidfds, safely against pid reuse."""

import contextlib
import errno
import os
import select
import signal
import time

from agent.containerizer.linux.namespaces import check, libc

SYS_PIDFD_SEND_SIGNAL, SYS_PIDFD_OPEN = 424, 434  # The same everywhere but on MIPS and Alpha.
STOP_PASSES_MAX = 50  # Each pass stops the processes that were forked during the one before.
# These errors do not mean that a process is gone.
RESOURCE_ERRNOS = (errno.EMFILE, errno.ENFILE, errno.ENOMEM)
END_S_MAX = 10.0  # A killed process that lasts longer is stuck in the kernel.


def read_boot_id() -> str:
    with open("/proc/sys/kernel/random/boot_id", encoding="ascii") as file:
        return file.read().strip()


def read_stat(pid: int) -> list[str]:
    """Return the fields of /proc/<pid>/stat from the third (state) on, or [] if the pid is gone.

    Raises: OSError if the caller is out of descriptors or memory.
    """
    try:
        handle = os.open(f"/proc/{pid}/stat", os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        if error.errno in RESOURCE_ERRNOS:
            raise
        return []
    try:
        content = os.read(handle, 4096)
    except OSError:
        return []
    finally:
        os.close(handle)
    return content.rpartition(b")")[2].decode("ascii").split()


def read_start_ticks(pid: int) -> int:
    """Return a process's start time in clock ticks since boot, or 0 if it is gone."""
    fields = read_stat(pid)
    return int(fields[19]) if fields else 0


def open_pidfd(pid: int) -> int:
    """Return a pidfd. Pythons built for old kernels, such as conda-forge's, have no wrapper.

    Raises: OSError.
    """
    return check(int(libc.syscall(SYS_PIDFD_OPEN, pid, 0)), "pidfd_open")


def open_process(pid: int, start_ticks: int) -> int | None:
    """Return a pidfd for the process with this pid and start time, or None if it has exited.

    Raises: OSError if the caller is out of descriptors or memory.
    """
    try:
        handle = open_pidfd(pid)
    except OSError as error:
        if error.errno in RESOURCE_ERRNOS:
            raise
        return None
    is_same = False
    try:
        # Check after opening: if the process is still alive then, its pid was not reused.
        is_same = read_start_ticks(pid) == start_ticks and not has_ended(handle)
    finally:
        if not is_same:
            os.close(handle)
    return handle if is_same else None


def has_ended(handle: int) -> bool:
    """Return whether the process of a pidfd has exited. A zombie counts as exited."""
    poll = select.poll()
    poll.register(handle, select.POLLIN)
    return bool(poll.poll(0))


def send_signal(handle: int, number: int) -> bool:
    """Send a signal through a pidfd. Return False if the process is gone."""
    try:
        check(libc.syscall(SYS_PIDFD_SEND_SIGNAL, handle, number, None, 0), "pidfd_send_signal")
    except ProcessLookupError:
        return False
    return True


def find_descendants(root: int) -> list[int]:
    """Return the pids of all live descendants, parents before children."""
    children: dict[int, list[int]] = {}
    for name in os.listdir("/proc"):
        if name.isdigit():
            fields = read_stat(int(name))
            if fields and fields[0] not in "ZX":
                children.setdefault(int(fields[1]), []).append(int(name))
    found: list[int] = []
    queue = [root]
    while queue:
        below = children.get(queue.pop(), [])
        found += below
        queue += below
    return found


def find_session(leader: int) -> list[int]:
    """Return the pids of all live processes of a session."""
    found = []
    for name in os.listdir("/proc"):
        if name.isdigit():
            fields = read_stat(int(name))
            if fields and fields[0] not in "ZX" and int(fields[3]) == leader:
                found.append(int(name))
    return found


def kill_all(pids: list[int], number: int = signal.SIGKILL) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.kill(pid, number)


def kill_descendants() -> None:
    """Stop and then kill all descendants. A stopped process cannot escape by forking."""
    stopped: list[int] = []
    for _ in range(STOP_PASSES_MAX):
        fresh = [pid for pid in find_descendants(os.getpid()) if pid not in stopped]
        if not fresh:
            break
        kill_all(fresh, signal.SIGSTOP)
        stopped += fresh
    kill_all(stopped)


def end_descendants() -> bool:
    """Kill and reap all descendants of a subreaper. Return False if some outlast END_S_MAX."""
    deadline = time.monotonic() + END_S_MAX
    while time.monotonic() < deadline:
        try:
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
        except ChildProcessError:
            return True
        kill_descendants()
        time.sleep(0.001)
    return False
