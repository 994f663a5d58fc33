"""Connect the local terminal or standard streams to a command that runs on an agent."""

import asyncio
import contextlib
import os
import signal
import stat
import sys
import termios
import threading
import tty
from collections.abc import Iterator

from protocol.messages.operator import (
    Failed,
    OperatorMessage,
    StreamEnded,
    StreamInput,
    StreamOutput,
)
from protocol.transport.operator_client import OperatorClient, ResponseStream
from quorate.cli.target import CommandError

CREDIT_BYTES = 256 << 10  # The flow-control window for input; see protocol/operator.capnp.
CHUNK_BYTES = 32 << 10
DETACH_KEYS = b"\x10\x11"  # ctrl-P, ctrl-Q


class StreamRelay:
    """Relays a command's input and output with flow control until the command ends."""

    def __init__(
        self, conversation: ResponseStream, *, has_terminal: bool = False, is_attached: bool = False
    ) -> None:
        """An attached session can leave the task running by typing `DETACH_KEYS`."""
        self._conversation = conversation
        self._loop = asyncio.get_running_loop()
        self._taken_bytes = self._sent_bytes = self._passed_bytes = 0
        self._has_credit = asyncio.Condition()
        self._has_terminal = has_terminal
        self._is_attached = is_attached
        self._has_keys = is_attached and os.isatty(0)
        self._held = b""  # Holds the first detach key until the next key arrives.

    async def run(self) -> StreamEnded:
        """Return the command's end status. Raises: CommandError, BrokenPipeError, Disconnected."""
        has_begun = False
        while True:
            message = await self._conversation.receive()
            if isinstance(message, StreamEnded):
                return message
            if isinstance(message, Failed):
                raise CommandError(message.text or message.reason)
            assert isinstance(message, StreamOutput), message
            if not has_begun and may_read_input():
                threading.Thread(target=self._read_input, daemon=True).start()
            if not has_begun and self._has_terminal:
                self.send_size()
            has_begun = True
            if message.taken:
                self._passed_bytes = message.taken
                async with self._has_credit:
                    self._has_credit.notify_all()
            # Write in a thread, so that heartbeats continue while a pager blocks the output.
            if message.content:
                target = 2 if message.stream == 2 else 1
                await self._loop.run_in_executor(None, _write_all, target, message.content)
                self._taken_bytes += len(message.content)
                self._conversation.send(StreamInput(taken=self._taken_bytes))

    def send_size(self) -> None:
        """Send the size of the local terminal."""
        size = os.get_terminal_size(0)
        self._conversation.send(StreamInput(rows=size.lines, columns=size.columns))

    def _read_input(self) -> None:
        """Forward stdin in a daemon thread, because a terminal read cannot be cancelled."""
        content = b" "
        while content:
            try:
                content = os.read(0, CHUNK_BYTES)
            except OSError:
                content = b""
            if self._is_attached and not content and not _is_piped():
                return  # Leave the task's input open for other sessions.
            if self._has_keys and content:
                typed, self._held = self._held + content, b""
                if DETACH_KEYS in typed:
                    self._loop.call_soon_threadsafe(self._conversation.take, StreamEnded())
                    return
                if typed.endswith(DETACH_KEYS[:1]):
                    self._held, typed = DETACH_KEYS[:1], typed[:-1]
                if not typed:
                    continue
                content = typed
            # The event loop has closed, so the process is exiting.
            with contextlib.suppress(RuntimeError):
                asyncio.run_coroutine_threadsafe(self._send(content), self._loop).result()

    async def _send(self, content: bytes) -> None:
        async with self._has_credit:
            await self._has_credit.wait_for(
                lambda: self._sent_bytes + len(content) <= self._passed_bytes + CREDIT_BYTES
            )
        self._sent_bytes += len(content)
        self._conversation.send(StreamInput(content=content, is_end=not content))


async def join(
    client: OperatorClient,
    request: OperatorMessage,
    *,
    has_terminal: bool,
    is_attached: bool = False,
) -> int:
    """Start a session on an agent, relay its streams, and return a shell-style exit status.

    Raises: CommandError, BrokenPipeError, Disconnected.
    """
    relay = StreamRelay(
        await client.begin(request), has_terminal=has_terminal, is_attached=is_attached
    )
    if has_terminal:
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGWINCH, relay.send_size)
        with raw_terminal():
            ended = await relay.run()
    else:
        ended = await relay.run()
    if ended.text:
        sys.stderr.write(f"quorate: {ended.text}\n")
    return 128 + ended.signal if ended.signal else ended.exit_code


@contextlib.contextmanager
def raw_terminal() -> Iterator[None]:
    """Put the terminal in raw mode, so that all keys reach the remote command."""
    before = termios.tcgetattr(0)
    tty.setraw(0, termios.TCSADRAIN)  # TCSADRAIN preserves input that was typed ahead.
    try:
        yield
    finally:
        termios.tcsetattr(0, termios.TCSADRAIN, before)


def may_read_input() -> bool:
    """Return whether stdin can be read without SIGTTIN stopping a background process."""
    try:
        return not os.isatty(0) or os.tcgetpgrp(0) == os.getpgrp()
    except OSError:  # It is not the controlling terminal, so a read is safe.
        return True


def _is_piped() -> bool:
    """Return whether stdin is a pipe, a file or a socket, and not a terminal or /dev/null."""
    mode = os.fstat(0).st_mode
    return stat.S_ISFIFO(mode) or stat.S_ISREG(mode) or stat.S_ISSOCK(mode)


def _write_all(target: int, content: bytes) -> None:
    try:
        while content:
            content = content[os.write(target, content) :]
    except BrokenPipeError:  # `main` handles a closed pipe without an error message.
        raise
    except OSError as error:
        raise CommandError(f"cannot write the command's output: {error.strerror}") from None
