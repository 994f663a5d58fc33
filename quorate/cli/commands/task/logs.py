"""Implementation of `quorate logs`, which reads a task's output from its sandbox."""

import asyncio
import sys
from collections.abc import Callable
from dataclasses import replace

from protocol.errors import Unavailable
from protocol.messages.operator import FileChunk, ReadFile, TaskView
from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.model.file_chunks import ChunkAssembler
from protocol.model.task import TERMINAL
from protocol.support.stdout import check_stdout_open
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, identify, run, send_over
from quorate.cli.commands.actions import find_container_task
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


def print_log(target: Target, task: str, file: str, *, is_followed: bool) -> None:
    """Copy a task's output to stdout. With `is_followed`, continue until the task ends.

    Raises: CommandError.
    """
    run(_print_log(target, task, file, is_followed))


async def read_log(target: Target, view: TaskView, file: str) -> bytes:
    """Return a task's output so far. Raises: CommandError, Unavailable, Denied."""
    found: list[bytes] = []
    await _copy(target, view, file, found.append, is_followed=False)
    return b"".join(found)


async def _print_log(target: Target, task: str, file: str, is_followed: bool) -> None:
    client = await connect(target)
    try:
        view = await find_container_task(client, task, is_all=True)
    finally:
        await client.close()
    no_output_reason = explain_missing_output(view.status)
    has_written = False

    def write(content: bytes) -> None:
        nonlocal has_written
        has_written = has_written or bool(content)
        _write(content)

    try:
        await _copy(target, view, file, write, is_followed=is_followed)
    except (CommandError, Unavailable):  # A task that never ran may have no sandbox or no agent.
        if not no_output_reason:
            raise
    if no_output_reason and not has_written:
        raise CommandError(no_output_reason)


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


async def _copy(
    target: Target, view: TaskView, file: str, take: Callable[[bytes], object], *, is_followed: bool
) -> None:
    status = view.status
    if not view.agent_address:
        raise CommandError(f"the agent {status.agent_id} of this task is no longer known")
    agent = await OperatorClient.connect_agent(view.agent_address, identify(target))
    request = ReadFile(
        framework_id=status.framework_id, task_id=status.task_id, file=file, length=CHUNK_BYTES
    )
    chunks = ChunkAssembler(take, lambda text: sys.stderr.write(f"quorate: {file}: {text}\n"))
    has_begun = False
    try:
        while True:
            chunk = await _read_chunk(agent, request, should_retry=is_followed and has_begun)
            has_begun = True
            if chunks.has_new_data(chunk):
                chunks.add(chunk)
                request = replace(request, offset=chunks.offset)
                continue
            if not is_followed or chunk.is_final:
                chunks.finish()
                return
            check_stdout_open()
            await asyncio.sleep(POLL_S)
    finally:
        await agent.close()


async def _read_chunk(agent: OperatorClient, request: ReadFile, *, should_retry: bool) -> FileChunk:
    """Return the next chunk. With `should_retry`, keep trying while the agent is unavailable."""
    has_warned = False
    while True:
        try:
            return await send_over(agent, request, FileChunk)
        except Unavailable as error:
            if not should_retry:
                raise
            if not has_warned:
                sys.stderr.write(f"quorate: {error}; retrying\n")
            has_warned = True


def _write(content: bytes) -> None:
    sys.stdout.buffer.write(content)
    sys.stdout.buffer.flush()
