"""The agent's side of exec and attach sessions: the streams and the exit status."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import socket
import struct
from typing import Any, TypeVar

from agent.containerizer.exec_request import REQUEST_BYTES_MAX, STREAMS, TERMINAL, ExecRequest
from agent.containerizer.interface import LaunchFailed
from agent.containerizer.launcher_client import LauncherConnection
from agent.containerizer.supervisor.console import HANDLES_BYTES_MAX, INPUT_ENDED, SOCKET
from agent.containerizer.supervisor.console import TERMINAL as CONSOLE_TERMINAL
from agent.containerizer.supervisor.log_forwarder import open_pipe

MESSAGE_BYTES_MAX = 8192
END_KEY = b"\x04"  # Ctrl-D, the only way to signal end of input on a terminal.

T = TypeVar("T")


class NativeExecHandle:
    """Implements `interface.ExecHandle`."""

    def __init__(self, control: socket.socket, descriptors: dict[int, int]) -> None:
        """Take the socket to the exec helper or console, and the agent's pipe ends by stream
        number.
        """
        self.terminal: int | None = None
        self.input = descriptors.get(0)
        self.outputs = {number: each for number, each in descriptors.items() if number}
        self._loop = asyncio.get_running_loop()
        self.ended: asyncio.Future[int] = self._loop.create_future()
        self.started: asyncio.Future[LaunchFailed | None] = self._loop.create_future()
        self.missed_bytes = 0
        self._control = control
        self._is_attached = False  # True for an attach session, False for an exec command.
        self._loop.add_reader(control, self._receive)

    def signal(self, number: int) -> None:
        with contextlib.suppress(OSError):
            self._control.send(str(number).encode())

    def close_input(self) -> None:
        if self.input is None:
            return
        if self.terminal is not None:
            with contextlib.suppress(OSError):
                os.write(self.terminal, END_KEY)
            return
        if self._is_attached:
            with contextlib.suppress(OSError):
                self._control.send(INPUT_ENDED)
        self._drop_input()

    def close(self) -> None:
        if self._control.fileno() < 0:
            return
        self._loop.remove_reader(self._control)
        self._control.close()
        for descriptor in {self.input, self.terminal, *self.outputs.values()} - {None}:
            assert descriptor is not None
            self._drop(descriptor)
        self.outputs.clear()
        self.input = self.terminal = None

    def _take_console(self, kind: str, handles: bytes) -> None:
        self.input, *outputs = struct.unpack(f"{len(handles) // 4}i", handles)
        self.outputs = dict(enumerate(outputs, start=1))
        for descriptor in (self.input, *outputs):
            os.set_blocking(descriptor, False)
        if kind == CONSOLE_TERMINAL:
            self.terminal = self.input

    def _drop_input(self) -> None:
        if self.input is not None:
            self._drop(self.input)
            self.input = None

    def _drop(self, descriptor: int) -> None:
        self._loop.remove_reader(descriptor)
        self._loop.remove_writer(descriptor)
        os.close(descriptor)

    def _receive(self) -> None:
        """Handle one message: a terminal, a console, the start, a failure or the exit status."""
        try:
            content, ancillary, _, _ = self._control.recvmsg(
                MESSAGE_BYTES_MAX, socket.CMSG_SPACE(HANDLES_BYTES_MAX), socket.MSG_CMSG_CLOEXEC
            )
        except BlockingIOError:
            return
        except OSError:
            content, ancillary = b"", []
        message: Any = (
            json.loads(content) if content else ["enter", "the command could not be started"]
        )
        if "input" in message:
            self._drop_input()
        elif "attached" in message:
            self._is_attached = True
            self._take_console(message["attached"], ancillary[0][2])
            _resolve(self.started, None)
        elif ancillary:
            (self.terminal,) = TERMINAL.unpack(ancillary[0][2])
            assert self.terminal is not None
            os.set_blocking(self.terminal, False)
            self.input, self.outputs = self.terminal, {1: self.terminal}
        elif isinstance(message, list):
            self._loop.remove_reader(self._control)
            _resolve(self.started, LaunchFailed(*message))
            _resolve(self.ended, 127 << 8)
        elif "exited" in message:
            self.missed_bytes = int(message.get("missed", 0))
            _resolve(self.started, None)
            _resolve(self.ended, int(message["exited"]))
        else:
            _resolve(self.started, None)


async def attach_console(directory: str) -> NativeExecHandle | LaunchFailed:
    """Attach to the task's own streams, or return the reason why that is not possible."""
    control = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    control.setblocking(False)
    try:
        directory_fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            control.connect(f"/proc/self/fd/{directory_fd}/{SOCKET}")
        finally:
            os.close(directory_fd)
    except FileNotFoundError:
        control.close()
        return LaunchFailed(
            "attach", "the task was launched with neither a terminal nor open input"
        )
    except OSError as error:
        control.close()
        return LaunchFailed("attach", error.strerror or str(error))
    return await _wait_until_started(NativeExecHandle(control, {}))


async def start_exec(
    connection: LauncherConnection, container: str, command: ExecRequest
) -> NativeExecHandle | LaunchFailed:
    """Start a command in a running container, or return the reason why it did not start.

    Raises: OSError if the agent runs out of resources, such as file descriptors.
    """
    request = json.dumps(command._asdict()).encode()
    if len(request) > REQUEST_BYTES_MAX:
        text = f"command and environment take {len(request)} bytes, more than {REQUEST_BYTES_MAX}"
        return LaunchFailed("enter", text)
    control, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    control.setblocking(False)
    remote_ends: list[int] = []
    local_ends: dict[int, int] = {}
    try:
        if not command.has_terminal:
            for number in range(3):
                reading, writing = open_pipe() if number else os.pipe()
                local_ends[number] = reading if number else writing
                remote_ends.append(writing if number else reading)
                os.set_blocking(local_ends[number], False)
        rights = (
            [(socket.SOL_SOCKET, socket.SCM_RIGHTS, STREAMS.pack(*remote_ends))]
            if remote_ends
            else []
        )
        control.sendmsg([request], rights)
        connection.request_exec(container, theirs)
    except OSError:
        control.close()
        for descriptor in local_ends.values():
            os.close(descriptor)
        raise
    finally:
        theirs.close()
        for descriptor in remote_ends:
            os.close(descriptor)
    return await _wait_until_started(NativeExecHandle(control, local_ends))


async def _wait_until_started(handle: NativeExecHandle) -> NativeExecHandle | LaunchFailed:
    try:
        failure = await handle.started
    except asyncio.CancelledError:
        handle.close()
        raise
    if failure is None:
        return handle
    handle.close()
    return failure


def _resolve(future: asyncio.Future[T], result: T) -> None:
    if not future.done():
        future.set_result(result)
