"""`quorate files`: what is in a task's sandbox, and copies of it."""

import json
import os
import stat
import sys
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from protocol.messages.operator import FileChunk, FileList, FileView, ListFiles, ReadFile, TaskView
from protocol.model.file_chunks import Pieces
from protocol.support.tables import Column, open_console, tabulate
from protocol.support.text import escape
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import ask_over, connect, identify, now_ns, run
from quorate.cli.commands.actions import find_contained
from quorate.cli.commands.log.format import plain
from quorate.cli.output.tables import format_age, size
from quorate.cli.target import CommandError, RefusedError, Target

CHUNK_BYTES = 256 << 10
DEPTH_MAX = 64  # as agents have it
SIGNS = {"directory": "/", "link": "@", "file": ""}
LEFT_OUT = {"link": "a link", "directory": "too deep"}
UNREADABLE = {  # reasons of agents that hold for one file, not for those beside it
    "UNKNOWN_FILE": "it is gone, or its name is no text",
    "BAD_FILE": "its agent does not show it",
}
COLUMNS = (
    Column("MODE", lambda view, _: stat.filemode(view.mode)[1:]),
    Column("SIZE", lambda view, _: size(view.size_bytes), is_number=True),
    Column("AGE", lambda view, now: format_age(now - view.modified_ns), is_number=True),
    Column("NAME", lambda view, _: f"{escape(view.name)}{SIGNS.get(view.kind, '?')}"),
)


@dataclass(frozen=True, slots=True)
class Sandbox:
    """A task's sandbox, seen over a link to its agent."""

    agent: OperatorClient
    view: TaskView

    async def list(self, path: str) -> list[FileView]:
        """Return what a directory holds. Raises: CommandError, Unavailable."""
        status = self.view.status
        question = ListFiles(framework_id=status.framework_id, task_id=status.task_id, path=path)
        found: list[FileView] = []
        while True:
            page = await ask_over(self.agent, question, FileList)
            found += page.files
            if not page.is_more:
                return found
            question = replace(question, after=found[-1].name)

    async def copy(self, path: str, target: int) -> None:
        """Write a file as long as it is now to a descriptor. Raises: CommandError, OSError."""
        status = self.view.status
        question = ReadFile(
            framework_id=status.framework_id, task_id=status.task_id, file=path, length=CHUNK_BYTES
        )
        size_bytes: int | None = None
        pieces = Pieces(partial(_write_all, target), partial(_warn, path))
        while size_bytes is None or pieces.offset < size_bytes:
            question = replace(question, offset=pieces.offset)
            chunk = await ask_over(self.agent, question, FileChunk)
            size_bytes = chunk.size_bytes if size_bytes is None else size_bytes
            if chunk.size_bytes <= pieces.offset:  # it was cut meanwhile
                break
            pieces.add(chunk)
        pieces.finish()


def show_files(target: Target, task: str, path: str, form: str) -> None:
    """Print what is in a directory of a task's sandbox. Raises: CommandError."""
    run(_show_files(target, task, path, form))


def save_files(target: Target, task: str, path: str, place: str) -> None:
    """Copy a file, or a directory with all below it, to `place`; a file to stdout for "-".

    Nothing that is there is written over. Raises: CommandError, OSError.
    """
    run(_save_files(target, task, path, place))


async def _open(target: Target, task: str) -> Sandbox:
    masters = await connect(target)
    try:
        view = await find_contained(masters, task, is_all=True)
    finally:
        await masters.close()
    if not view.agent_address:
        raise CommandError(f"the agent {view.status.agent_id} of this task is not known any more")
    return Sandbox(await OperatorClient.connect_agent(view.agent_address, identify(target)), view)


async def _show_files(target: Target, task: str, path: str, form: str) -> None:
    sandbox = await _open(target, task)
    try:
        views = await _look(sandbox, path)
    finally:
        await sandbox.agent.close()
    if form == "json":
        sys.stdout.write(json.dumps([plain(view) for view in views], indent=2) + "\n")
        return
    console = open_console()
    rows = [[column.cell(view, now_ns()) for column in COLUMNS] for view in views]
    console.print(tabulate(COLUMNS, rows, console.width))


async def _look(sandbox: Sandbox, path: str) -> list[FileView]:
    """Return what a directory holds, or whatever else is there."""
    try:
        return await sandbox.list(path)
    except RefusedError:
        parent, _, name = path.strip("/").rpartition("/")
        found = [each for each in await sandbox.list(parent) if each.name == name]
        if not found or found[0].kind == "directory":
            raise
        return found


async def _save_files(target: Target, task: str, path: str, place: str) -> None:
    sandbox = await _open(target, task)
    try:
        if place == "-":
            await sandbox.copy(path, 1)
        elif await _is_directory(sandbox, path):
            await _save_directory(sandbox, path, Path(place))
        else:
            goal = Path(place)
            name = os.path.basename(path.rstrip("/"))
            await _save_file(sandbox, path, goal / name if goal.is_dir() else goal)
    finally:
        await sandbox.agent.close()


async def _is_directory(sandbox: Sandbox, path: str) -> bool:
    parent, _, name = path.strip("/").rpartition("/")
    if name in ("", "."):
        return True
    return any(
        view.name == name and view.kind == "directory" for view in await sandbox.list(parent)
    )


async def _save_directory(sandbox: Sandbox, path: str, place: Path) -> None:
    place.mkdir()
    waiting = [(path, place)]
    while waiting:
        source, goal = waiting.pop()
        try:
            views = await sandbox.list(source)
        except RefusedError as error:
            if source == path:
                raise
            _leave_out(source, error)
            continue
        for view in views:
            if view.name in ("", ".", "..") or "/" in view.name:  # an agent that was taken over
                raise CommandError(f"the agent lists a file named {view.name!r}")
            inside = f"{source}/{view.name}" if source else view.name
            if view.kind == "directory" and inside.count("/") < DEPTH_MAX:
                (goal / view.name).mkdir(exist_ok=True)  # names that are no text look the same
                waiting.append((inside, goal / view.name))
            elif view.kind == "file":
                try:
                    await _save_file(sandbox, inside, goal / view.name)
                except RefusedError as error:
                    _leave_out(inside, error)
            else:
                what = LEFT_OUT.get(view.kind, "neither file nor directory")
                sys.stderr.write(f"quorate: {escape(inside)} is left out: {what}\n")


def _leave_out(path: str, error: RefusedError) -> None:
    """Go on without what cannot be had. Raises: RefusedError, when that holds for the rest too."""
    if error.reason not in UNREADABLE:
        raise error
    sys.stderr.write(f"quorate: {escape(path)} is left out: {UNREADABLE[error.reason]}\n")


def _write_all(target: int, content: bytes) -> None:
    rest = memoryview(content)
    while rest:
        rest = rest[os.write(target, rest) :]


def _warn(path: str, text: str) -> None:
    sys.stderr.write(f"quorate: {escape(path)}: {text}\n")


async def _save_file(sandbox: Sandbox, path: str, place: Path) -> None:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW
    file = os.open(place, flags, 0o644)
    try:
        await sandbox.copy(path, file)
    except BaseException:
        place.unlink()
        raise
    finally:
        os.close(file)
