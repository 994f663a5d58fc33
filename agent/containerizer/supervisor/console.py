"""The standard streams of a task, and the console of a task that has a terminal or open input.

The supervisor serves the console on a socket in the runtime directory, so it survives agent
restarts. Output goes to the log files and to all attached clients. Their input goes to the task.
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

TERMINAL, INPUT = "terminal", "input"  # Values of `LaunchSpec.console`.
OUTPUT = "output"  # No console. The output goes through pipes to the log forwarder.
SOCKET = "console"
INPUT_ENDED = b"input ended"  # Sent by a client to close the task's input.
# The descriptors that the supervisor receives for each kind: input, outputs, log files.
HANDLES = {TERMINAL: struct.Struct("3i"), INPUT: struct.Struct("5i"), OUTPUT: log_forwarder.HANDLES}
HANDLES_BYTES_MAX = HANDLES[INPUT].size
CHUNK_BYTES = 64 << 10
ATTACHED_MAX = 16
FINISH_S = 5.0  # The wait for the last output. A stray process can keep the pipes open for ever.
WINDOW_SIZE = struct.pack("4H", 24, 80, 0, 0)  # Until a client sets its own size.


def open_console(kind: str, control: socket.socket, groups: str = "") -> None:
    """Replace the caller's standard streams with a pty or pipes, and send the other ends.

    The log files must be open as descriptors 1 and 2. `groups` holds the encoded cgroup paths for
    the log forwarder.
    """
    if kind == TERMINAL:
        leader, follower = os.openpty()
        fcntl.ioctl(follower, termios.TIOCSWINSZ, WINDOW_SIZE)
        fcntl.ioctl(follower, termios.TIOCSCTTY, 0)
        descriptors, streams = [leader, leader, 1], [follower] * 3
    else:
        descriptors, streams = open_pipes(kind)
    send_streams(kind, control, descriptors, groups)
    for target, stream in enumerate(streams):
        os.dup2(stream, target)


def open_pipes(kind: str) -> tuple[list[int], list[int]]:
    """Create the pipes. Return the descriptors for the supervisor and the task's three streams."""
    output, errors = log_forwarder.open_pipe(), log_forwarder.open_pipe()
    descriptors = [output[0], errors[0], 1, 2]
    if kind == OUTPUT:
        for file in descriptors[2:]:
            fcntl.fcntl(file, fcntl.F_SETFL, 0)  # splice(2) rejects O_APPEND.
        return descriptors, [0, output[1], errors[1]]
    read, write = os.pipe()
    return [write, *descriptors], [read, output[1], errors[1]]


def send_streams(
    kind: str, control: socket.socket, descriptors: Sequence[int], groups: str = ""
) -> None:
    """Send the task's input, outputs and log files to the supervisor."""
    rights = (socket.SOL_SOCKET, socket.SCM_RIGHTS, HANDLES[kind].pack(*descriptors))
    control.sendmsg([f"{kind}\n{groups}".encode()], [rights])


class ConsoleClient:
    """An attached client: its control connection and one socket for each output."""

    def __init__(self, control: socket.socket, outputs: dict[int, socket.socket]) -> None:
        self.control = control
        self.outputs = outputs
        self.missed_bytes = 0
        self._behind: set[int] = set()  # The outputs whose last write was incomplete.
        self._last: dict[int, bytes] = {}  # The last byte sent of each output.

    def write(self, source: int, content: bytes) -> None:
        """Send output to the client. A slow client loses some, because the task must not block."""
        end = b""
        if source in self._behind:  # Resume at a line boundary, and never join parts of two lines.
            end = b"" if self._last.get(source, b"\n") == b"\n" else b"\n"
            begin = content.find(b"\n") + 1
            self.missed_bytes += begin
            content = content[begin:]
        data = end + content
        try:
            sent = self.outputs[source].send(data, socket.MSG_DONTWAIT)
        except OSError:
            sent = 0
        if sent:
            self._last[source] = data[sent - 1 : sent]
        if sent == len(data):
            self._behind.discard(source)
        else:
            self._behind.add(source)
            self.missed_bytes += len(content) - max(0, sent - len(end))

    def close(self) -> None:
        for each in (self.control, *self.outputs.values()):
            each.close()


class Console:
    """Copies a task's streams in a thread, while the supervisor waits for the task."""

    def __init__(self, directory: str, kind: str, handles: bytes) -> None:
        """Take the descriptors that `open_console` sent, and start the thread."""
        descriptors = HANDLES[kind].unpack(handles)
        count = len(descriptors) // 2
        self._kind = kind
        self._input = descriptors[0]
        self._files = dict(zip(descriptors[1 : count + 1], descriptors[count + 1 :], strict=True))
        self._attached: list[ConsoleClient] = []
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        directory_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        self._listener.bind(f"/proc/self/fd/{directory_fd}/{SOCKET}")  # no path length limit
        os.close(directory_fd)
        self._listener.listen(ATTACHED_MAX)
        self._finished = _thread.allocate_lock()
        self._finished.acquire()
        _thread.start_new_thread(self._run, ())

    def finish(self, status: int) -> None:
        """Wait for the remaining output, and send the wait status to the clients."""
        self._finished.acquire(timeout=FINISH_S)
        for each in self._attached:
            with contextlib.suppress(OSError):
                message = {"exited": status, "missed": each.missed_bytes}
                each.control.send(json.dumps(message).encode())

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
            self._finished.release()

    def _forward(self, source: int) -> None:
        try:
            content = os.read(source, CHUNK_BYTES)
        except BlockingIOError:  # Agents share the pty's descriptor and make it non-blocking.
            return
        except OSError:  # A pty reports EIO when its last user has closed it.
            content = b""
        if not content:
            del self._files[source]
            return
        with contextlib.suppress(OSError):  # Clients get the output even if the disk is full.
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
        descriptors = [self._input, *(each.fileno() for each in theirs)]
        rights = (
            socket.SOL_SOCKET,
            socket.SCM_RIGHTS,
            struct.pack(f"{len(descriptors)}i", *descriptors),
        )
        message = json.dumps({"attached": self._kind}).encode()
        attached = ConsoleClient(control, ours)
        try:
            control.sendmsg([message], [rights])
        except OSError:
            attached.close()
        else:
            self._attached.append(attached)
        for other in theirs:
            other.close()

    def _receive(self, attached: ConsoleClient) -> None:
        """Handle a client's end of input or its disconnection."""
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
        """Close the input pipe and notify the clients. The task sees EOF once they close it too."""
        if self._kind == TERMINAL:
            return
        os.close(self._input)
        self._input = os.open(os.devnull, os.O_WRONLY)  # For clients that attach later.
        for each in self._attached:
            with contextlib.suppress(OSError):
                each.control.send(json.dumps({"input": "ended"}).encode())
