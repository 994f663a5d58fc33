"""Implementation of `quorate task files`, which lists and downloads sandbox files."""

import json
import os
import stat
import sys
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from protocol.messages.operator import FileChunk, FileList, FileView, ListFiles, ReadFile, TaskView
from protocol.model.file_chunks import ChunkAssembler
from protocol.support.tables import Column, print_table
from protocol.support.text import escape
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import now_ns, run, send_over
from quorate.cli.commands.log.format import plain
from quorate.cli.commands.task.agent_access import open_task
from quorate.cli.output.tables import format_age, size
from quorate.cli.target import CommandError, RefusedError, Target

CHUNK_BYTES = 256 << 10
DEPTH_MAX = 64  # The same limit as the agent's.
SIGNS = {"directory": "/", "link": "@", "file": ""}
SKIP_REASONS = {"link": "symbolic link", "directory": "nested too deeply"}
UNREADABLE = {  # These refusals affect one file, so a directory copy can continue.
    "UNKNOWN_FILE": "it was deleted, or its name is not valid UTF-8",
    "BAD_FILE": "the agent refused to serve it",
}
COLUMNS = (
    Column("MODE", lambda view, _: stat.filemode(view.mode)[1:]),
    Column("SIZE", lambda view, _: size(view.size_bytes), is_number=True),
    Column("AGE", lambda view, now: format_age(now - view.modified_ns), is_number=True),
    Column("NAME", lambda view, _: f"{escape(view.name)}{SIGNS.get(view.kind, '?')}"),
)


@dataclass(frozen=True, slots=True)
class Sandbox:
    """A task's sandbox, accessed through a connection to its agent."""

    agent: OperatorClient
    view: TaskView

    async def list(self, path: str) -> list[FileView]:
        """List a directory. Raises: CommandError, Unavailable."""
        status = self.view.status
        request = ListFiles(framework_id=status.framework_id, task_id=status.task_id, path=path)
        found: list[FileView] = []
        while True:
            page = await send_over(self.agent, request, FileList)
            found += page.files
            if not page.is_more:
                return found
            request = replace(request, after=found[-1].name)

    async def copy(self, path: str, target: int) -> None:
        """Copy a file, up to its current size, to a descriptor. Raises: CommandError, OSError."""
        status = self.view.status
        request = ReadFile(
            framework_id=status.framework_id, task_id=status.task_id, file=path, length=CHUNK_BYTES
        )
        size_bytes: int | None = None
        chunks = ChunkAssembler(partial(_write_all, target), partial(_warn, path))
        while size_bytes is None or chunks.offset < size_bytes:
            request = replace(request, offset=chunks.offset)
            chunk = await send_over(self.agent, request, FileChunk)
            size_bytes = chunk.size_bytes if size_bytes is None else size_bytes
            if chunk.size_bytes <= chunks.offset:  # The file was truncated during the copy.
                break
            chunks.add(chunk)
        chunks.finish()


def show_files(target: Target, task: str, path: str, form: str) -> None:
    """List a directory in a task's sandbox. Raises: CommandError."""
    run(_show_files(target, task, path, form))


def save_files(target: Target, task: str, path: str, destination: str) -> None:
    """Copy a file or a directory tree to `destination`, or a file to stdout if that is "-".

    Existing files are never overwritten.

    Raises: CommandError, OSError.
    """
    run(_save_files(target, task, path, destination))


async def _show_files(target: Target, task: str, path: str, form: str) -> None:
    async with open_task(target, task, "logs", is_all=True) as (view, agent):
        views = await _list_path(Sandbox(agent, view), path)
    if form == "json":
        sys.stdout.write(json.dumps([plain(view) for view in views], indent=2) + "\n")
        return
    print_table(COLUMNS, views, now_ns())


async def _list_path(sandbox: Sandbox, path: str) -> list[FileView]:
    """Return a directory's entries, or the single entry if the path is not a directory."""
    try:
        return await sandbox.list(path)
    except RefusedError:
        parent, _, name = path.strip("/").rpartition("/")
        found = [each for each in await sandbox.list(parent) if each.name == name]
        if not found or found[0].kind == "directory":
            raise
        return found


async def _save_files(target: Target, task: str, path: str, destination: str) -> None:
    async with open_task(target, task, "logs", is_all=True) as (view, agent):
        sandbox = Sandbox(agent, view)
        if destination == "-":
            await sandbox.copy(path, 1)
        elif await _is_directory(sandbox, path):
            await _save_directory(sandbox, path, Path(destination))
        else:
            local_path = Path(destination)
            name = os.path.basename(path.rstrip("/"))
            await _save_file(
                sandbox, path, local_path / name if local_path.is_dir() else local_path
            )


async def _is_directory(sandbox: Sandbox, path: str) -> bool:
    parent, _, name = path.strip("/").rpartition("/")
    if name in ("", "."):
        return True
    return any(
        view.name == name and view.kind == "directory" for view in await sandbox.list(parent)
    )


async def _save_directory(sandbox: Sandbox, path: str, destination: Path) -> None:
    destination.mkdir()
    waiting = [(path, destination)]
    while waiting:
        source, local_path = waiting.pop()
        try:
            views = await sandbox.list(source)
        except RefusedError as error:
            if source == path:
                raise
            _skip(source, error)
            continue
        for view in views:
            # A compromised agent could send names that escape the destination.
            if view.name in ("", ".", "..") or "/" in view.name:
                raise CommandError(f"the agent lists a file named {view.name!r}")
            inside = f"{source}/{view.name}" if source else view.name
            if view.kind == "directory" and inside.count("/") < DEPTH_MAX:
                # Different names that are not valid UTF-8 can decode to the same text.
                (local_path / view.name).mkdir(exist_ok=True)
                waiting.append((inside, local_path / view.name))
            elif view.kind == "file":
                try:
                    await _save_file(sandbox, inside, local_path / view.name)
                except RefusedError as error:
                    _skip(inside, error)
            else:
                subject = SKIP_REASONS.get(view.kind, "not a regular file or directory")
                sys.stderr.write(f"quorate: skipped {escape(inside)}: {subject}\n")


def _skip(path: str, error: RefusedError) -> None:
    """Warn about a skipped file. Raises: RefusedError if the error affects other files too."""
    if error.reason not in UNREADABLE:
        raise error
    sys.stderr.write(f"quorate: skipped {escape(path)}: {UNREADABLE[error.reason]}\n")


def _write_all(target: int, content: bytes) -> None:
    rest = memoryview(content)
    while rest:
        rest = rest[os.write(target, rest) :]


def _warn(path: str, text: str) -> None:
    sys.stderr.write(f"quorate: {escape(path)}: {text}\n")


async def _save_file(sandbox: Sandbox, path: str, destination: Path) -> None:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW
    file = os.open(destination, flags, 0o644)
    try:
        await sandbox.copy(path, file)
    except BaseException:
        destination.unlink()
        raise
    finally:
        os.close(file)
