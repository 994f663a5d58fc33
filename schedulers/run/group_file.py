"""Parse a task group file: one TOML table per task, with `quorate run` options as keys."""

import difflib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import date, time
from decimal import Decimal
from typing import Any

import typer

from protocol.model.ids import check_id
from protocol.model.task import GROUP_MAX
from protocol.parsing.text_files import FileError, read_toml
from schedulers.run.errors import JobError
from schedulers.run.job import Job, JobOptions, Member, check_name, make_member, name_of
from schedulers.run.options import find_given, list_options, parse_job

FLAGS = ("expendable", "leading")
FORM = 'for example: [server]\ncommand = "python3 -m http.server $PORT0"\nports = 1'


class GroupFile:
    """Builds a job from a group file by passing each table through the command-line parser."""

    def __init__(
        self,
        path: str,
        context: typer.Context,
        make_task: Callable[[JobOptions], Member] = make_member,
    ) -> None:
        """Raises: JobError if the command line also has task options."""
        if given := find_given(context):
            raise JobError(
                f"{given} cannot be combined with --group: put it in the task tables of {path}"
            )
        self._path = path
        self._context = context
        self._make_task = make_task

    def make_job(self, name: str, instances: int) -> Job:
        """Return the job, whose name defaults to the file's name. Raises: JobError."""
        tables = self._read()
        if not 1 <= len(tables) <= GROUP_MAX:
            raise JobError(f"{self._path} has {len(tables)} tasks; 1 to {GROUP_MAX} are allowed")
        name = check_name(name or name_of([self._path.removesuffix(".toml")]))
        members = [self._make_member(task, table) for task, table in tables.items()]
        job = Job(name, members, instances)
        longest = max(job.tasks, key=len)
        if error := check_id(longest):
            raise JobError(f"{self._path}: invalid task ID {longest!r}: {error}")
        return job

    def _read(self) -> dict[str, Any]:
        try:
            # A Decimal keeps the digits of a value such as `env = {VERSION = 1.10}`.
            return read_toml(self._path, parse_float=Decimal)
        except FileError as error:
            raise JobError(f"--group {error}") from None

    def _make_member(self, task: str, table: object) -> Member:
        where = f"{self._path}: [{task}]"
        if not isinstance(table, dict):
            raise JobError(
                f"{self._path}: {task} is not a table; write one table for each task, {FORM}"
            )
        if error := check_id(task):
            raise JobError(f"{where}: {error}")
        flags = {key: table.get(key, False) for key in FLAGS}
        if wrong := next((key for key, value in flags.items() if type(value) is not bool), ""):
            raise JobError(f"{where}: {wrong} = {flags[wrong]!r} must be true or false")
        try:
            options = parse_job(self._context, self._to_arguments(table))
            member = self._make_task(replace(options, name=task))
        except JobError as error:
            raise JobError(f"{where}: {error}") from None
        return replace(
            member, name=task, is_expendable=flags["expendable"], is_leading=flags["leading"]
        )

    def _to_arguments(self, table: Mapping[str, object]) -> list[str]:
        """Convert a table to command-line arguments."""
        words: list[str] = []
        options = list_options(self._context)
        parameters = {each.name: each for each in self._context.command.params}
        given: dict[str, str] = {}
        for written, value in table.items():
            key = written.replace("_", "-")
            if key == "command" or key in FLAGS:
                continue
            if key not in options:
                known = [*list_options(self._context, with_aliases=False), *FLAGS, "command"]
                near = difflib.get_close_matches(key, known, 1)
                hint = (
                    f"did you mean {near[0]}?" if near else "`quorate run --help` lists the options"
                )
                raise JobError(f"unknown task option {key!r}; {hint}")
            if (earlier := given.setdefault(options[key], written)) != written:
                raise JobError(f"{earlier} and {written} are the same option; remove one")
            words += _list_option(key, value, parameters[options[key]])
        command = table.get("command", [])
        if isinstance(command, str):
            return [*words, "--shell", "--", command]
        if not isinstance(command, list) or not all(isinstance(each, str) for each in command):
            raise JobError(f"command = {command!r} must be a string or a list of strings")
        return [*words, "--", *command]


def _list_option(key: str, value: object, parameter: Any) -> Sequence[str]:
    """Convert one key to arguments. Raises: JobError if the option cannot take such a value."""
    if parameter.is_flag:
        if not isinstance(value, bool):
            raise JobError(f"{key} = {value!r} must be true or false")
        return [f"--{key}"] if value else []
    if isinstance(value, bool):
        raise JobError(f"{key} needs a value, not true or false")
    if isinstance(value, dict):  # For example, env = {COLOUR = "blue"}.
        texts = [f"{name}={_to_text(key, each)}" for name, each in value.items()]
    else:
        texts = [_to_text(key, each) for each in (value if isinstance(value, list) else [value])]
    if len(texts) > 1 and not parameter.multiple:
        raise JobError(f"{key} takes one value, but has {len(texts)}")
    return [f"--{key}={text}" for text in texts]


def _to_text(key: str, value: object) -> str:
    if isinstance(value, (dict, list)):
        raise JobError(f"{key} has a nested table or list; put a name with a dot in quotes")
    if isinstance(value, (date, time)):
        return value.isoformat()
    return str(value).lower() if isinstance(value, bool) else str(value)
