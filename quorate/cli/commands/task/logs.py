"""Implementation of `quorate task logs`, which reads a task's output from its sandbox."""

import asyncio
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from protocol.errors import Unavailable
from protocol.messages.operator import FileChunk, ListFrameworks, ListTasks, ReadFile, TaskView
from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.model.file_chunks import ChunkAssembler
from protocol.model.task import TERMINAL
from protocol.support.stdout import check_stdout_open
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, list_all, run, send_over
from quorate.cli.commands.actions import find_container_task
from quorate.cli.commands.task.agent_access import connect_to_agent
from quorate.cli.commands.task.tail import Read, find_tail
from quorate.cli.target import CommandError, Target

CHUNK_BYTES = 256 << 10
POLL_S = 0.25
# With these reasons the terminal state was inferred, so the command may have run.
INFERRED_END_REASONS = (
    TaskReason.NONE,
    TaskReason.AGENT_UNREACHABLE,
    TaskReason.AGENT_FORGOT,
    TaskReason.AGENT_REMOVED,
    TaskReason.AGENT_RESTARTED,
    TaskReason.SUPERVISOR_LOST,
)


@dataclass(frozen=True, slots=True)
class LogOptions:
    """The stream to read, and the part of it. A `tail` of None or -1 selects all lines."""

    file: str = "stdout"
    is_followed: bool = False
    tail: int | None = None


def print_log(target: Target, name: str, options: LogOptions) -> bool:
    """Copy the output of the task with this name to stdout.

    Returns: False, without any output, if the name belongs to a framework and not to a task.
    Raises: CommandError.
    """
    return run(_print_log(target, name, options))


async def read_log(target: Target, view: TaskView, file: str) -> bytes:
    """Return a task's output so far. Raises: CommandError, Unavailable, Denied."""
    found: list[bytes] = []
    masters = await connect(target)
    try:
        await _connect_and_copy(target, masters, view, LogOptions(file), found.append)
    finally:
        await masters.close()
    return b"".join(found)


async def _print_log(target: Target, name: str, options: LogOptions) -> bool:
    client = await connect(target)
    try:
        if not await list_all(client, ListTasks(task=name)) and await _is_framework(client, name):
            return False
        view = await find_container_task(client, name, is_all=True, action="logs")
        await _print_task_log(target, client, view, options)
    finally:
        await client.close()
    return True


async def _print_task_log(
    target: Target, masters: OperatorClient, view: TaskView, options: LogOptions
) -> None:
    no_output_reason = explain_missing_output(view.status)
    has_written = False

    def write(content: bytes) -> None:
        nonlocal has_written
        has_written = has_written or bool(content)
        write_stdout(content)

    try:
        await _connect_and_copy(target, masters, view, options, write)
    except (CommandError, Unavailable):  # A task that never ran may have no sandbox or no agent.
        if not no_output_reason:
            raise
    if no_output_reason and not has_written:
        raise CommandError(no_output_reason)


async def _is_framework(client: OperatorClient, name: str) -> bool:
    views = await list_all(client, ListFrameworks(all=True))
    return any(name in (view.framework_id, view.name) for view in views)


def explain_missing_output(status: TaskStatus) -> str:
    """Describe the end of a task that is known never to have run. Otherwise return ""."""
    is_ended = status.state in TERMINAL and status.state != TaskState.FINISHED
    if not is_ended or status.pid or status.reason in INFERRED_END_REASONS:
        return ""
    text = f"{status.framework_id}/{status.task_id} has no output: {status.state.name}"
    # For that reason, the message is more informative.
    if status.reason != TaskReason.COMMAND_EXITED:
        text += f", {status.reason.name.lower().replace('_', ' ')}"
    return f"{text}: {status.message}" if status.message else text


async def _connect_and_copy(
    target: Target,
    masters: OperatorClient,
    view: TaskView,
    options: LogOptions,
    take: Callable[[bytes], object],
) -> None:
    agent = await connect_to_agent(target, masters, view, "logs")
    try:
        await copy_output(partial(send_over, agent, answer=FileChunk), view.status, options, take)
    finally:
        await agent.close()


async def copy_output(
    read: Read, status: TaskStatus, options: LogOptions, take: Callable[[bytes], object]
) -> None:
    """Pass a task's output to `take`. Raises: CommandError, Unavailable, Denied."""
    file, is_followed = options.file, options.is_followed
    request = ReadFile(
        framework_id=status.framework_id, task_id=status.task_id, file=file, length=CHUNK_BYTES
    )
    chunks = ChunkAssembler(take, lambda text: sys.stderr.write(f"quorate: {file}: {text}\n"))
    if options.tail is not None and options.tail >= 0:
        chunks.offset = await find_tail(read, request, options.tail)
    has_begun = False
    while True:
        request = replace(request, offset=chunks.offset)
        chunk = await _read_chunk(read, request, should_retry=is_followed and has_begun)
        has_begun = True
        if chunks.has_new_data(chunk):
            chunks.add(chunk)
        elif not is_followed or chunk.is_final:
            chunks.finish()
            return
        else:
            check_stdout_open()
            await asyncio.sleep(POLL_S)


async def _read_chunk(read: Read, request: ReadFile, *, should_retry: bool) -> FileChunk:
    """Return the next chunk. With `should_retry`, keep trying while the agent is unavailable."""
    has_warned = False
    while True:
        try:
            return await read(request)
        except Unavailable as error:
            if not should_retry:
                raise
            if not has_warned:
                sys.stderr.write(f"quorate: {error}; retrying\n")
            has_warned = True


def write_stdout(content: bytes) -> None:
    sys.stdout.buffer.write(content)
    sys.stdout.buffer.flush()
