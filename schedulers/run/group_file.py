"""Groups as files write them: for each task a table with its command and options of the command."""

import difflib
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import typer

from protocol.model.ids import check_id
from protocol.model.task import GROUP_MAX
from schedulers.run.errors import JobError
from schedulers.run.job import Job, Member, check_name, make_member, name_of
from schedulers.run.options import find_given, list_options, parse_job

FLAGS = ("expendable", "leading")
FORM = 'as in: [server]\ncommand = "python3 -m http.server $PORT0"\nports = 1'


class GroupFile:
    """Makes the job that a file describes, with the options that the command line knows."""

    def __init__(self, path: str, context: typer.Context) -> None:
        """Raises: JobError when the command line describes a task, too."""
        if given := find_given(context):
            raise JobError(f"{given} beside --group: write it into the tables of {path}")
        self._path = path
        self._context = context

    def make_job(self, name: str, instances: int) -> Job:
        """Return the job; it is called as the file is unless there is a name. Raises: JobError."""
        tables = self._read()
        if not 1 <= len(tables) <= GROUP_MAX:
            raise JobError(f"{self._path} has {len(tables)} tasks, 1 to {GROUP_MAX} are allowed")
        name = check_name(name or name_of([self._path.removesuffix(".toml")]))
        members = [self._make_member(task, table) for task, table in tables.items()]
        job = Job(name, members, instances)
        longest = max(job.tasks, key=len)
        if fault := check_id(longest):
            raise JobError(f"{self._path}: a task would be called {longest!r}: {fault}")
        return job

    def _read(self) -> dict[str, Any]:
        try:
            return tomllib.loads(Path(self._path).read_text())
        except OSError as error:
            raise JobError(f"--group {self._path}: {error.strerror}") from None
        except ValueError as error:
            raise JobError(f"--group {self._path} is no TOML: {error}") from None

    def _make_member(self, task: str, table: object) -> Member:
        where = f"{self._path}: [{task}]"
        if not isinstance(table, dict):
            raise JobError(f"{self._path}: {task} is no table; write one for each task, {FORM}")
        if fault := check_id(task):
            raise JobError(f"{where}: {fault}")
        flags = {key: table.get(key, False) for key in FLAGS}
        if wrong := next((key for key, value in flags.items() if type(value) is not bool), ""):
            raise JobError(f"{where}: {wrong} = {flags[wrong]!r} is neither true nor false")
        try:
            options = parse_job(self._context, self._list_words(table))
            member = make_member(replace(options, name=task))
        except JobError as error:
            raise JobError(f"{where}: {error}") from None
        return replace(
            member, name=task, is_expendable=flags["expendable"], is_leading=flags["leading"]
        )

    def _list_words(self, table: Mapping[str, object]) -> list[str]:
        """Return what a command line would say."""
        words: list[str] = []
        options = list_options(self._context)
        for key, value in table.items():
            if key == "command" or key in FLAGS:
                continue
            if key not in options:
                known = [*list_options(self._context, with_aliases=False), *FLAGS, "command"]
                near = difflib.get_close_matches(key, known, 1)
                hint = f"did you mean {near[0]}?" if near else "`quorate run --help` lists them"
                raise JobError(f"a task of a group has no option {key!r}; {hint}")
            words += _list_option(key, value)
        command = table.get("command", [])
        if isinstance(command, str):
            return [*words, "--shell", "--", command]
        if not isinstance(command, list) or not all(isinstance(each, str) for each in command):
            raise JobError(f"command = {command!r} is neither a text nor a list of texts")
        return [*words, "--", *command]


def _list_option(key: str, value: object) -> Sequence[str]:
    if isinstance(value, bool):
        return [f"--{key}"] if value else []
    if isinstance(value, dict):  # env = {COLOUR = "blue"}
        return [f"--{key}={name}={each}" for name, each in value.items()]
    return [f"--{key}={each}" for each in (value if isinstance(value, list) else [value])]
