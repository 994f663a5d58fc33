"""Decide whether a command names a local script, and rewrite the command to run the sent copy.

A command that the agents can already run must keep its meaning. A script is therefore sent only if
the agents cannot have it, or as a substitute that is used where an agent lacks the original.
"""

import os
import posixpath
import re
import shlex
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from protocol.model.sandbox import SANDBOX_PATH
from schedulers.task_options import Upload

SHELL = "/bin/sh"
HEAD_BYTES = 1024  # More than the kernel reads of a `#!` line.
PRIVATE_DIRECTORIES = ("/tmp/", "/var/tmp/")  # noqa: S108 - a container has its own
# The first word of a shell command, if the shell would take it literally.
_FIRST_WORD = re.compile(r"\s*([\w./+@-]+)(?=[\s;|&<>]|\Z)")


@dataclass(frozen=True, slots=True)
class TaskLayout:
    """The sources from which a task may get a program without a sent script."""

    uploads: Sequence[Upload] = ()
    mounts: Sequence[str] = ()  # The paths of its volumes, host paths and secrets.
    has_image: bool = False
    has_uris: bool = False
    starts_in_sandbox: bool = True  # An image may still choose another working directory.


@dataclass(frozen=True, slots=True)
class LocalProgram:
    """A program from this host. `upload` is None if one of the task's uploads contains it."""

    word: str  # As the user wrote it.
    command: tuple[str, ...]  # These words replace `word`.
    upload: Upload | None


def rewrite_command(
    command: Sequence[str], layout: TaskLayout
) -> tuple[tuple[str, ...], LocalProgram | None]:
    """Return the command to run for a program with arguments, and the program if it is local."""
    program = find_program(command[0], layout) if command else None
    return (*program.command, *command[1:]) if program else tuple(command), program


def rewrite_shell_command(text: str, layout: TaskLayout) -> tuple[str, LocalProgram | None]:
    """Return the text to run for a shell command, and its first program if that is local."""
    found = _FIRST_WORD.match(text)
    if found is None or (program := find_program(found[1], layout)) is None:
        return text, None
    return shlex.join(program.command) + text[found.end() :], program


def find_program(word: str, layout: TaskLayout) -> LocalProgram | None:
    """Return the local program that a command's first word names, or None to leave the word."""
    if not os.path.isfile(word) or ("/" not in word and ("." not in word or shutil.which(word))):
        return None
    source = Path(os.path.abspath(word))
    if (interpreter := _find_interpreter(source)) is None:
        return None
    for upload in layout.uploads:
        if source.is_relative_to(upload.source):
            path = str(upload.path / source.relative_to(upload.source))
            return LocalProgram(word, _run(interpreter, path, layout), None)
    if not _is_missing_in_task(word, layout):
        return None
    upload = Upload(source, source.name)
    if "/" in word and not os.path.isabs(word) and layout.starts_in_sandbox:
        return LocalProgram(word, _run(interpreter, upload.path, layout), upload)
    if not interpreter:  # A compiled program is too large to send as a mere substitute.
        return None
    exists = '[ -x "$0" ]' if "/" in word else 'command -v "$0" > /dev/null'
    text = f'{exists} && exec "$0" "$@"; {_run_in_sandbox(interpreter, upload.path)}'
    return LocalProgram(word, (SHELL, "-c", text, word), upload)


def _is_missing_in_task(word: str, layout: TaskLayout) -> bool:
    """Return whether none of the task's own options may provide this path."""
    path = posixpath.normpath(word)
    taken = (*layout.mounts, *(each.path for each in layout.uploads))
    if layout.has_image or any(Path(path).is_relative_to(each) for each in taken if each):
        return False
    return path.startswith(PRIVATE_DIRECTORIES) if os.path.isabs(path) else not layout.has_uris


def _find_interpreter(source: Path) -> tuple[str, ...] | None:
    """Return a script's interpreter, () for a compiled program, or None if it is unreadable."""
    try:
        with source.open("rb") as file:
            head = file.read(HEAD_BYTES)
    except OSError:
        return None
    line = head.partition(b"\n")[0]
    if not line.startswith(b"#!") or b"\0" in line:
        return () if b"\0" in head else (SHELL,)
    # As in the kernel, everything after the interpreter is one argument.
    return tuple(line[2:].decode(errors="replace").strip().split(maxsplit=1)) or (SHELL,)


def _run(interpreter: Sequence[str], path: str, layout: TaskLayout) -> tuple[str, ...]:
    if layout.has_image or os.path.isabs(path):
        return (*interpreter, posixpath.join(SANDBOX_PATH, path))
    if layout.starts_in_sandbox:
        return (*interpreter, f"./{path}")
    return (SHELL, "-c", _run_in_sandbox(interpreter, path), path)


def _run_in_sandbox(interpreter: Sequence[str], path: str) -> str:
    return f'exec {shlex.join(interpreter)} "$QUORATE_SANDBOX"/{shlex.quote(path)} "$@"'
