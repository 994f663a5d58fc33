"""The nursery: a process that only forks supervisors, so that these share its memory for long.

A page that parent or child writes to is copied. The launcher always does something; had it forked
the supervisors itself, each would keep what the launcher's memory was like at that moment.
"""

import gc
import os
import select
import signal
import socket
import struct
from typing import NoReturn

from agent.containerizer.linux.namespaces import CLONE_PARENT, close_all_but, fork_raw
from agent.containerizer.linux.prebuilt_rootfs import poll_events
from agent.containerizer.rehearsal import ROUNDS, rehearse
from agent.containerizer.supervisor.supervisor import LauncherState, run_supervisor

HANDLES = struct.Struct("2i")
NAMESPACED, PLAIN = b"namespaced", b"plain"
MESSAGE_BYTES_MAX = 64
TRAINED = b"trained"
LEISURE_MS = 500  # before it trains, for some launchers have only one container


class Zygote:
    """The launcher's end of it; supervisors are the launcher's children nevertheless."""

    def __init__(self, known: LauncherState, *, trains: bool = False) -> None:
        """Start the process; one that trains is of use when it `is_trained`. Raises: OSError."""
        self._link, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.pid = os.fork()
        if self.pid == 0:
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # as pid 1 of each container needs it
            close_all_but(sorted({0, 1, 2, theirs.fileno(), *known.template.descriptors()}))
            try:
                if trains:
                    _train(theirs, known)
                _serve(theirs, known)
            except BaseException:  # we are a copy of the launcher: nothing may go on in its name
                os._exit(1)
        theirs.close()

    def fork(self, link: socket.socket, orders: socket.socket, *, is_namespaced: bool) -> int:
        """Have a supervisor listen on `link`, and its task on `orders`; returns its pid.

        Raises: ConnectionError when somebody killed the nursery, OSError when it cannot fork.
        """
        rights = (
            socket.SOL_SOCKET,
            socket.SCM_RIGHTS,
            HANDLES.pack(link.fileno(), orders.fileno()),
        )
        self._link.sendmsg([NAMESPACED if is_namespaced else PLAIN], [rights])
        answer = self._link.recv(MESSAGE_BYTES_MAX)
        if not answer:
            raise ConnectionResetError("the nursery ended")
        pid = int(answer)
        if pid < 0:
            raise OSError("no supervisor could be forked")
        return pid

    def is_trained(self) -> bool:
        """Whether one that trains has done so since it was asked last. Raises: ConnectionError."""
        if not poll_events({self._link.fileno(): select.POLLIN}, 0):
            return False
        if self._link.recv(MESSAGE_BYTES_MAX) != TRAINED:
            raise ConnectionResetError("the nursery ended")
        return True

    def close(self) -> None:
        """End it; who was forked stays."""
        self._link.close()


def _train(requests: socket.socket, known: LauncherState) -> None:
    """Start containers of which nobody hears; another nursery serves meanwhile."""
    if poll_events({requests.fileno(): select.POLLIN}, LEISURE_MS):  # the launcher ended
        os._exit(0)
    for _ in range(ROUNDS):
        rehearse(known)
    gc.freeze()  # as the launcher did
    requests.send(TRAINED)


def _serve(requests: socket.socket, known: LauncherState) -> NoReturn:
    """Fork whenever asked, and touch as little memory as that takes."""
    answers, space = requests.fileno(), socket.CMSG_SPACE(HANDLES.size)
    while True:
        kind, ancillary, _, _ = requests.recvmsg(MESSAGE_BYTES_MAX, space, socket.MSG_CMSG_CLOEXEC)
        if not kind:
            os._exit(0)
        link, orders = HANDLES.unpack(ancillary[0][2])
        try:
            pid = fork_raw(CLONE_PARENT)
        except OSError:
            pid = -1
        if pid == 0:
            os.close(answers)  # else nobody would see the nursery end while we live
            run_supervisor(link, orders, kind == NAMESPACED, known)
        os.close(link)
        os.close(orders)
        os.write(answers, b"%d" % pid)  # raises when the launcher ended meanwhile
