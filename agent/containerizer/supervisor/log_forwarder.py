"""The log forwarder: a process that copies a task's stdout and stderr from pipes to files.

A task writes to pipes because `> /dev/stdout` would reopen and truncate a regular file. The
forwarder is separate from the supervisor for two reasons. It joins the container's cgroups, so a
task that floods its output is charged for the CPU time and the I/O. It also keeps running when the
supervisor is killed, so the task does not get SIGPIPE.
"""

import contextlib
import fcntl
import os
import select
import signal
import struct
from typing import NoReturn

from agent.containerizer.cgroup_setup import CgroupPaths
from agent.containerizer.linux.namespaces import close_all_but, set_process_name

PROCESS_NAME = "log-forwarder"
HANDLES = struct.Struct("4i")  # The read ends of the stdout and stderr pipes, then their files.
PIPE_MODE = 0o622  # The command can reopen its output for writing after it changes its user.
CHUNK_BYTES = 1 << 20
DROP_BYTES = 4096
MISSING = b"\n(output is missing here: it could not be written)\n"


def open_pipe() -> tuple[int, int]:
    """Return the read and write ends of a pipe for a task's output."""
    reading, writing = os.pipe()
    os.fchmod(writing, PIPE_MODE)
    return reading, writing


class LogForwarder:
    """The supervisor's handle on the forwarder process. `pid` is 0 while none is running.

    The supervisor keeps the pipes open. Data leaves a pipe only as splice(2) writes it, so killing
    the process at any time neither loses nor duplicates output.
    """

    def __init__(self, handles: bytes, cgroups: CgroupPaths) -> None:
        """Take the descriptors, packed as HANDLES, and the cgroups of the container."""
        self.pid = 0
        descriptors = HANDLES.unpack(handles)
        self._files = dict(zip(descriptors[:2], descriptors[2:], strict=True))  # by pipe
        self._cgroups = cgroups

    def start(self) -> None:
        """Fork the process. It exits with 0 once both pipes are closed. Raises: OSError."""
        self.pid = os.fork()
        if self.pid == 0:
            self._run()

    def stop(self) -> None:
        """Kill and reap the process, if it is running."""
        if self.pid:
            os.kill(self.pid, signal.SIGKILL)
            os.waitpid(self.pid, 0)
            self.pid = 0

    def drain(self) -> None:
        """Write the output that remains in the pipes after the task has exited.

        At most one pipe buffer is copied, so a surviving writer cannot delay the exit status.
        """
        for pipe, file in self._files.items():
            left = fcntl.fcntl(pipe, fcntl.F_GETPIPE_SZ)
            with contextlib.suppress(OSError):  # The pipe is empty, or the disk is full.
                while left > 0 and (count := _append(pipe, file, left, os.SPLICE_F_NONBLOCK)):
                    left -= count

    def _run(self) -> NoReturn:
        try:
            close_all_but(sorted({*self._files, *self._files.values()}))
            set_process_name(PROCESS_NAME)
            _forward(self._files, self._cgroups)
        except BaseException:  # A forked child must never return into its parent's code.
            os._exit(1)
        os._exit(0)


def _join_cgroups(cgroups: CgroupPaths) -> None:
    """Join the container's cgroups, except a v1 pids cgroup: that limit is the task's alone."""
    paths = [path for path in cgroups.join_files if path != cgroups.pids_join_file]
    if cgroups.clone_target:
        paths.append(f"{cgroups.clone_target}/cgroup.procs")
    for path in paths:
        # The cgroup is already gone if the container is being destroyed.
        with contextlib.suppress(OSError), open(path, "wb", buffering=0) as file:
            file.write(b"0")


def _forward(files: dict[int, int], cgroups: CgroupPaths) -> None:
    """Copy each pipe to its file until all pipes reach end of file.

    Output that a file rejects, for example on a full disk, is dropped so that the task never
    blocks. MISSING marks the gap as soon as the file accepts data again.

    The cgroups are joined at the first output, so the usage of a silent task is only its own.
    """
    poll = select.poll()
    for pipe in files:
        poll.register(pipe, select.POLLIN)
    open_pipes = set(files)
    with_gap: set[int] = set()
    has_joined = False
    while open_pipes:
        for pipe, events in poll.poll():
            if events & select.POLLIN and not has_joined:
                _join_cgroups(cgroups)
                has_joined = True
            try:
                if pipe in with_gap:
                    os.lseek(files[pipe], 0, os.SEEK_END)
                    os.write(files[pipe], MISSING)
                    with_gap.remove(pipe)
                count = _append(pipe, files[pipe], CHUNK_BYTES)
            except OSError:
                with_gap.add(pipe)
                count = len(os.read(pipe, DROP_BYTES))
            if not count:
                poll.unregister(pipe)
                open_pipes.remove(pipe)


def _append(pipe: int, file: int, count: int, flags: int = 0) -> int:
    # splice(2) rejects O_APPEND, and the file may have been truncated since the last write.
    os.lseek(file, 0, os.SEEK_END)
    return os.splice(pipe, file, count, flags=flags)
