"""Streams the input and output of `exec` and `attach` between an operator and a container."""

import asyncio
import fcntl
import os
import signal
import struct
import termios
from collections import deque
from collections.abc import Callable

from agent.containerizer.interface import ExecHandle
from protocol.codecs.operator import encode_operator_message
from protocol.messages.operator import StreamEnded, StreamInput, StreamOutput
from protocol.transport.connection import Peer

CREDIT_BYTES = 256 << 10  # Flow control window per direction, fixed by protocol/operator.capnp.
CHUNK_BYTES = 64 << 10
WINDOW_SIZE = struct.Struct("4H")  # struct winsize: rows, columns and two unused pixel sizes


class ExecStream:
    """Copies bytes between a command's streams and an operator's connection, with flow control."""

    def __init__(
        self, peer: Peer, call: int, handle: ExecHandle, on_end: Callable[["ExecStream"], None]
    ) -> None:
        """Take ownership of an open exec session. `on_end` is called once, when it closes."""
        self.peer = peer
        self.call = call
        self._handle = handle
        self._on_end = on_end
        self._loop = asyncio.get_running_loop()
        self._unread = dict(handle.outputs)  # Output streams that have not reached EOF.
        self._sent_bytes = self._taken_bytes = 0  # Output sent, and output acknowledged.
        self._input: deque[bytes] = deque()
        self._input_bytes = self._written_bytes = 0  # Input buffered, and input written.
        self._is_input_over = False
        self._is_closed = False
        self._send(StreamOutput(call))  # An empty message signals that input is accepted.
        handle.ended.add_done_callback(lambda ended: self._read_rest())
        self._listen()

    def take(self, message: StreamInput) -> None:
        """Forward the client's input, and apply its acknowledgement, terminal size and signal."""
        self._taken_bytes = max(self._taken_bytes, min(message.taken, self._sent_bytes))
        terminal = self._handle.terminal
        if terminal is not None and message.rows and message.columns:
            size = WINDOW_SIZE.pack(message.rows, message.columns, 0, 0)
            fcntl.ioctl(terminal, termios.TIOCSWINSZ, size)
        if 0 < message.signal < signal.NSIG:
            self._handle.signal(message.signal)
        self._is_input_over = self._is_input_over or message.is_end
        self._input_bytes += len(message.content)
        if self._input_bytes > CREDIT_BYTES:
            self.peer.refuse("TOO_MUCH", f"more than {CREDIT_BYTES} bytes of unacknowledged input")
            return
        if message.content:
            self._input.append(message.content)
        self._write()
        if self._handle.ended.done():
            self._read_rest()
        else:
            self._listen()

    def close(self) -> None:
        """Close the stream and end the command if it still runs. The call is idempotent."""
        if self._is_closed:
            return
        self._is_closed = True
        self._unread.clear()
        self._handle.close()
        self._on_end(self)

    def _listen(self) -> None:
        """Watch the output streams while the flow control window has room."""
        has_credit = self._sent_bytes - self._taken_bytes < CREDIT_BYTES
        for number, descriptor in self._unread.items():
            if has_credit:
                self._loop.add_reader(descriptor, self._read, number)
            else:
                self._loop.remove_reader(descriptor)

    def _read(self, number: int) -> bool:
        """Send one chunk of an output stream. Return False if nothing could be read."""
        credit = CREDIT_BYTES - (self._sent_bytes - self._taken_bytes)
        if credit <= 0 or number not in self._unread:
            self._listen()
            return False
        try:
            content = os.read(self._unread[number], min(CHUNK_BYTES, credit))
        except BlockingIOError:
            return False
        except OSError:  # A pty raises EIO when its other side is closed.
            content = b""
        if not content:
            self._loop.remove_reader(self._unread.pop(number))
            return False
        self._sent_bytes += len(content)
        self._send(StreamOutput(self.call, number, content))
        return True

    def _read_rest(self) -> None:
        """Send the remaining output and the exit status, without waiting for other writers."""
        if self._is_closed:
            return
        for number in tuple(self._unread):
            while self._read(number):
                pass
        if self._unread and self._sent_bytes - self._taken_bytes >= CREDIT_BYTES:
            return  # The next acknowledgement resumes this.
        status = os.waitstatus_to_exitcode(self._handle.ended.result())
        missed = self._handle.missed_bytes
        text = f"{missed:,} bytes were written too fast to be shown" if missed else ""
        self._send(StreamEnded(self.call, max(status, 0), max(-status, 0), text))
        self.close()

    def _write(self) -> None:
        """Write buffered input to the command. Input is discarded once its stdin is closed."""
        written = 0
        descriptor = self._handle.input
        while self._input:
            chunk = self._input.popleft()
            try:
                count = len(chunk) if descriptor is None else os.write(descriptor, chunk)
            except BlockingIOError:
                count = 0
            except OSError:
                count = len(chunk)
            written += count
            if count < len(chunk):
                self._input.appendleft(chunk[count:])
                break
        if descriptor is not None:
            if self._input:
                self._loop.add_writer(descriptor, self._write)
            else:
                self._loop.remove_writer(descriptor)
        if self._is_input_over and not self._input:
            self._is_input_over = False  # Close the input only once.
            self._handle.close_input()
        if written:
            self._input_bytes -= written
            self._written_bytes += written
            self._send(StreamOutput(self.call, taken=self._written_bytes))

    def _send(self, message: StreamOutput | StreamEnded) -> None:
        self.peer.send(encode_operator_message(message))
