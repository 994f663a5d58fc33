"""The zygote: a fork server that forks supervisors and does nothing else.

Forked processes share a page until one of them writes to it. The launcher writes to its memory all
the time, so each supervisor that it forked itself would keep a private copy of many pages.
"""

import os
import signal
import socket
import struct
from typing import NoReturn

from agent.containerizer.linux.namespaces import (
    CLONE_PARENT,
    close_all_but,
    fork_raw,
    set_process_name,
)
from agent.containerizer.supervisor.supervisor import LauncherState, run_supervisor

HANDLES = struct.Struct("2i")
NAMESPACED, PLAIN = b"namespaced", b"plain"
MESSAGE_BYTES_MAX = 64


class Zygote:
    """The launcher's handle on the zygote. Supervisors become children of the launcher."""

    def __init__(self, state: LauncherState) -> None:
        """Start the process. Raises: OSError."""
        self._socket, requests = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.pid = os.fork()
        if self.pid == 0:
            try:
                set_process_name("zygote")
                signal.set_wakeup_fd(-1)
                for number in (signal.SIGTERM, signal.SIGCHLD):
                    signal.signal(number, signal.SIG_DFL)
                close_all_but(sorted({0, 1, 2, requests.fileno(), *state.template.descriptors()}))
                _serve(requests, state)
            except BaseException:  # A forked child must never return into the launcher's code.
                os._exit(1)
        requests.close()

    def fork(self, supervisor: socket.socket, child: socket.socket, *, is_namespaced: bool) -> int:
        """Fork a supervisor and return its pid. It and its child each get one of the sockets.

        Raises: ConnectionError if the zygote is dead, another OSError if it cannot fork.
        """
        kind = NAMESPACED if is_namespaced else PLAIN
        socket.send_fds(self._socket, [kind], [supervisor.fileno(), child.fileno()])
        reply = self._socket.recv(MESSAGE_BYTES_MAX)
        if not reply:
            raise ConnectionResetError("the zygote exited")
        pid = int(reply)
        if pid < 0:
            raise OSError("the zygote could not fork a supervisor")
        return pid

    def close(self) -> None:
        """Make the zygote exit. Its supervisors keep running."""
        self._socket.close()


def _serve(requests: socket.socket, state: LauncherState) -> NoReturn:
    """Fork a supervisor for each request, writing to as little memory as possible."""
    replies, space = requests.fileno(), socket.CMSG_SPACE(HANDLES.size)
    while True:
        kind, ancillary, _, _ = requests.recvmsg(MESSAGE_BYTES_MAX, space, socket.MSG_CMSG_CLOEXEC)
        if not kind:
            os._exit(0)
        supervisor_fd, child_fd = HANDLES.unpack(ancillary[0][2])
        try:
            pid = fork_raw(CLONE_PARENT)
        except OSError:
            pid = -1
        if pid == 0:
            os.close(replies)  # Otherwise the launcher would not notice the zygote's exit.
            run_supervisor(supervisor_fd, child_fd, kind == NAMESPACED, state)
        os.close(supervisor_fd)
        os.close(child_fd)
        os.write(replies, b"%d" % pid)  # Raises if the launcher has exited.
