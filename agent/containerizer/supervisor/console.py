"""The console of a task that was launched with a terminal or with input: kept by its supervisor.

What the task writes goes to its outputs, as for every task, and to whoever is attached; what these
type goes to the task. Agents come and go, through a socket in the runtime directory.
"""

import _thread
import contextlib
import fcntl
import json
import os
import select
import socket
import struct
import termios
from collections.abc import Sequence

from agent.containerizer.supervisor import log_forwarder

TERMINAL, INPUT = "terminal", "input"  # of `LaunchSpec.console`
OUTPUT = "output"  # there is none; what the task writes comes through pipes nevertheless
SOCKET = "console"
INPUT_ENDED = b"input ended"  # said by who is attached, and then to all
# What comes with the kind: input, outputs, files of the outputs.
HANDLES = {TERMINAL: struct.Struct("3i"), INPUT: struct.Struct("5i"), OUTPUT: log_forwarder.HANDLES}
HANDLES_BYTES_MAX = HANDLES[INPUT].size
CHUNK_BYTES = 64 << 10
ATTACHED_MAX = 16
FINISH_S = 5.0  # for what was written last; a process that left the task may hold it open for ever
WINDOW_SIZE = struct.pack("4H", 24, 80, 0, 0)  # until somebody attaches who has another


def open_console(kind: str, control: socket.socket, groups: str = "") -> None:
    """Give the task, that we are, other streams than its files, and the other ends to `control`.

    `groups`: as `carrier.Carrier` takes them, for OUTPUT.
    """
    if kind == TERMINAL:
        leader, follower = os.openpty()
        fcntl.ioctl(follower, termios.TIOCSWINSZ, WINDOW_SIZE)
        fcntl.ioctl(follower, termios.TIOCSCTTY, 0)
        given, streams = [leader, leader, 1], [follower] * 3
    else:
        given, streams = open_pipes(kind)
    send_streams(kind, control, given, groups)
    for target, stream in enumerate(streams):
        os.dup2(stream, target)


def open_pipes(kind: str) -> tuple[list[int], list[int]]:
    """Return what a supervisor is given of a task without terminal, and the task's own streams."""
    output, errors = log_forwarder.open_pipe(), log_forwarder.open_pipe()
    given = [output[0], errors[0], 1, 2]
    if kind == OUTPUT:
        for file in given[2:]:
            fcntl.fcntl(file, fcntl.F_SETFL, 0)  # the kernel moves no pages to who only appends
        return given, [0, output[1], errors[1]]
    read, write = os.pipe()
    return [write, *given], [read, output[1], errors[1]]


def send_streams(kind: str, control: socket.socket, given: Sequence[int], groups: str = "") -> None:
    """Give a supervisor input and outputs of a task, and the files for these."""
    rights = (socket.SOL_SOCKET, socket.SCM_RIGHTS, HANDLES[kind].pack(*given))
    control.sendmsg([f"{kind}\n{groups}".encode()], [rights])


class ConsoleClient:
    """Somebody who looks on: a connection, and a socket for each output."""

    def __init__(self, control: socket.socket, outputs: dict[int, socket.socket]) -> None:
        self.control = control
        self.outputs = outputs
        self.missed_bytes = 0
        self._behind: set[int] = set()  # outputs of which some was missed just now
        self._last: dict[int, bytes] = {}  # byte that was shown of each

    def write(self, source: int, content: bytes) -> None:
        """Show what was written; who is too slow misses some, for the task must not wait."""
        end = b""
        if source in self._behind:  # what goes on begins a line, and does not end another
            end = b"" if self._last.get(source, b"\n") == b"\n" else b"\n"
            begin = content.find(b"\n") + 1
            self.missed_bytes += begin
            content = content[begin:]
        shown = end + content
        try:
            sent = self.outputs[source].send(shown, socket.MSG_DONTWAIT)
        except OSError:
            sent = 0
        if sent:
            self._last[source] = shown[sent - 1 : sent]
        if sent == len(shown):
            self._behind.discard(source)
        else:
            self._behind.add(source)
            self.missed_bytes += len(content) - max(0, sent - len(end))

    def close(self) -> None:
        for each in (self.control, *self.outputs.values()):
            each.close()


class Console:
    """Passes bytes on in a thread of its own, for the supervisor itself waits for the task."""

    def __init__(self, directory: str, kind: str, handles: bytes) -> None:
        """Take what `open_console` has sent."""
        given = HANDLES[kind].unpack(handles)
        count = len(given) // 2
        self._kind = kind
        self._input = given[0]
        self._files = dict(zip(given[1 : count + 1], given[count + 1 :], strict=True))
        self._attached: list[ConsoleClient] = []
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        directory_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        self._listener.bind(f"/proc/self/fd/{directory_fd}/{SOCKET}")  # for paths of any length
        os.close(directory_fd)
        self._listener.listen(ATTACHED_MAX)
        self._over = _thread.allocate_lock()
        self._over.acquire()
        _thread.start_new_thread(self._run, ())

    def finish(self, status: int) -> None:
        """Pass on what is left, and tell how the task ended."""
        self._over.acquire(timeout=FINISH_S)
        for each in self._attached:
            with contextlib.suppress(OSError):
                words = {"exited": status, "missed": each.missed_bytes}
                each.control.send(json.dumps(words).encode())

    def _run(self) -> None:
        try:
            while self._files:
                poll = select.poll()
                controls = {each.control.fileno(): each for each in self._attached}
                for descriptor in (*self._files, *controls, self._listener.fileno()):
                    poll.register(descriptor, select.POLLIN)
                for descriptor, _ in poll.poll():
                    if descriptor in self._files:
                        self._forward(descriptor)
                    elif descriptor in controls:
                        self._receive(controls[descriptor])
                    else:
                        self._attach()
        finally:
            self._over.release()

    def _forward(self, source: int) -> None:
        try:
            content = os.read(source, CHUNK_BYTES)
        except BlockingIOError:  # for all have the same terminal, and agents do not wait
            return
        except OSError:  # how a terminal says that nobody has it open any more
            content = b""
        if not content:
            del self._files[source]
            return
        with contextlib.suppress(OSError):  # a full disk: who is attached sees it nevertheless
            os.write(self._files[source], content)
        for each in self._attached:
            each.write(source, content)

    def _attach(self) -> None:
        control, _ = self._listener.accept()
        if len(self._attached) >= ATTACHED_MAX:
            control.close()
            return
        ours, theirs = {}, []
        for source in self._files:
            ours[source], other = socket.socketpair()
            theirs.append(other)
        given = [self._input, *(each.fileno() for each in theirs)]
        rights = (socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack(f"{len(given)}i", *given))
        words = json.dumps({"attached": self._kind}).encode()
        attached = ConsoleClient(control, ours)
        try:
            control.sendmsg([words], [rights])
        except OSError:
            attached.close()
        else:
            self._attached.append(attached)
        for other in theirs:
            other.close()

    def _receive(self, attached: ConsoleClient) -> None:
        """Forget who has gone; end the task's input for who says so."""
        try:
            content = attached.control.recv(64)
        except OSError:
            content = b""
        if content == INPUT_ENDED:
            self._end_input()
        elif not content:
            self._attached.remove(attached)
            attached.close()

    def _end_input(self) -> None:
        """Let the task read the end, which it does once nobody can write to it any more."""
        if self._kind == TERMINAL:
            return
        os.close(self._input)
        self._input = os.open(os.devnull, os.O_WRONLY)  # for who attaches from now on
        for each in self._attached:
            with contextlib.suppress(OSError):
                each.control.send(json.dumps({"input": "ended"}).encode())
