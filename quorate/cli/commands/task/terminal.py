"""Our terminal, or our three streams, joined to those of a command on an agent."""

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
from protocol.transport.operator_client import Conversation, OperatorClient
from quorate.cli.target import CommandError

CREDIT_BYTES = 256 << 10  # of input that the agent has not passed on; protocol/operator.capnp
CHUNK_BYTES = 32 << 10
LEAVE = b"\x10\x11"  # ctrl-P, ctrl-Q


class Joint:
    """Passes bytes on until the command ends, never more than the other side can take."""

    def __init__(
        self, conversation: Conversation, *, has_terminal: bool = False, is_guest: bool = False
    ) -> None:
        """A guest of a task that was there before may leave it as it is, by the keys of LEAVE."""
        self._conversation = conversation
        self._loop = asyncio.get_running_loop()
        self._taken_bytes = self._sent_bytes = self._passed_bytes = 0
        self._has_credit = asyncio.Condition()
        self._has_terminal = has_terminal
        self._is_guest = is_guest
        self._has_keys = is_guest and os.isatty(0)
        self._held = b""  # the first key of LEAVE, until the next one comes

    async def run(self) -> StreamEnded:
        """Return how the command ended. Raises: CommandError, BrokenPipeError, Disconnected."""
        has_begun = False
        while True:
            message = await self._conversation.hear()
            if isinstance(message, StreamEnded):
                return message
            if isinstance(message, Failed):
                raise CommandError(message.text or message.reason)
            assert isinstance(message, StreamOutput), message
            if not has_begun and _may_read_input():
                threading.Thread(target=self._read_input, daemon=True).start()
            if not has_begun and self._has_terminal:
                self.fit()
            has_begun = True
            if message.taken:
                self._passed_bytes = message.taken
                async with self._has_credit:
                    self._has_credit.notify_all()
            if message.content:  # in a thread: heartbeats go on while a pager makes us wait
                target = 2 if message.stream == 2 else 1
                await self._loop.run_in_executor(None, _write_all, target, message.content)
                self._taken_bytes += len(message.content)
                self._conversation.say(StreamInput(taken=self._taken_bytes))

    def fit(self) -> None:
        """Tell the size of our terminal."""
        size = os.get_terminal_size(0)
        self._conversation.say(StreamInput(rows=size.lines, columns=size.columns))

    def _read_input(self) -> None:
        """In a thread of its own, for nothing ends a read of a terminal."""
        content = b" "
        while content:
            try:
                content = os.read(0, CHUNK_BYTES)
            except OSError:
                content = b""
            if self._is_guest and not content and not _is_piped():
                return  # the task may have its input from others
            if self._has_keys and content:
                typed, self._held = self._held + content, b""
                if LEAVE in typed:
                    self._loop.call_soon_threadsafe(self._conversation.take, StreamEnded())
                    return
                if typed.endswith(LEAVE[:1]):
                    self._held, typed = LEAVE[:1], typed[:-1]
                if not typed:
                    continue
                content = typed
            with contextlib.suppress(RuntimeError):  # the loop has ended, and we with it
                asyncio.run_coroutine_threadsafe(self._send(content), self._loop).result()

    async def _send(self, content: bytes) -> None:
        async with self._has_credit:
            await self._has_credit.wait_for(
                lambda: self._sent_bytes + len(content) <= self._passed_bytes + CREDIT_BYTES
            )
        self._sent_bytes += len(content)
        self._conversation.say(StreamInput(content=content, is_end=not content))


async def join(
    client: OperatorClient,
    question: OperatorMessage,
    *,
    has_terminal: bool,
    is_guest: bool = False,
) -> int:
    """Ask an agent for a command, join it until it ends, and return its exit status as a shell.

    Raises: CommandError, BrokenPipeError, Disconnected.
    """
    joint = Joint(await client.begin(question), has_terminal=has_terminal, is_guest=is_guest)
    if has_terminal:
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGWINCH, joint.fit)
        with raw_terminal():
            ended = await joint.run()
    else:
        ended = await joint.run()
    if ended.text:
        sys.stderr.write(f"quorate: {ended.text}\n")
    return 128 + ended.signal if ended.signal else ended.exit_code


@contextlib.contextmanager
def raw_terminal() -> Iterator[None]:
    """Leave all keys to the command."""
    before = termios.tcgetattr(0)
    tty.setraw(0, termios.TCSADRAIN)  # what was typed meanwhile is for the command, too
    try:
        yield
    finally:
        termios.tcsetattr(0, termios.TCSADRAIN, before)


def _may_read_input() -> bool:
    """Whether there is input, and reading it would not stop us for being in the background."""
    try:
        return not os.isatty(0) or os.tcgetpgrp(0) == os.getpgrp()
    except OSError:  # a terminal, but none that would stop us
        return True


def _is_piped() -> bool:
    """Whether our input is what somebody gives us, and not a terminal or nothing at all."""
    mode = os.fstat(0).st_mode
    return stat.S_ISFIFO(mode) or stat.S_ISREG(mode) or stat.S_ISSOCK(mode)


def _write_all(target: int, content: bytes) -> None:
    try:
        while content:
            content = content[os.write(target, content) :]
    except BrokenPipeError:  # nobody reads on: no trouble
        raise
    except OSError as error:
        raise CommandError(f"what the command says cannot be written: {error.strerror}") from None
