"""Submit the jobs that the flags or the file of `quorate batch submit` describe."""

import getpass
import os
import re
import secrets
from collections.abc import Mapping
from typing import Any

import typer

from protocol.support.text import escape
from quorate.cli.commands.batch.job_flags import FIELDS, flag_of, job_of
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.definitions import (
    FORMATS,
    Definition,
    DefinitionError,
    read_definition,
)
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError, MisuseError


def submit(scheduler: SchedulerTarget, options: Mapping[str, Any]) -> list[str]:
    """Queue the jobs, and print and return their IDs. Raises: CommandError, OSError."""
    given = {name: options[name] for name in FIELDS if options.get(name) not in (None, "", [], ())}
    if options["file"] and given:
        raise MisuseError(f"{flag_of(next(iter(given)))} cannot be combined with --file")
    if not options["file"] and not given.keys() & {"command", "image"}:
        raise MisuseError("no command: pass --file, or run `quorate batch submit -- echo hello`")
    if len(words := given.get("command", ())) == 1 and _is_definition_file(words[0]):
        raise MisuseError(escape(f"{words[0]} is not a program; write --file {words[0]}"))
    file = read_definition(options["file"]) if options["file"] else None
    client = SchedulerClient(scheduler)
    jobs = _jobs_in(file) if file else [job_of(given)]
    if any(map(_has_sources, jobs)):
        from quorate.cli.commands.batch.local_files import send_sources  # It loads the SDK.

        try:
            send_sources(jobs, os.path.dirname(options["file"] or ""), client)
        except ApiError as error:
            raise _locate(error, file, given) from None
    # Every job gets a key, so that the request can be repeated after a failover.
    key = options["key"] or secrets.token_hex(8)
    keyed = [
        {"key": key if len(jobs) == 1 else f"{key}.{index}"} | job if isinstance(job, dict) else job
        for index, job in enumerate(jobs)
    ]
    body = {"jobs": keyed, "owner": _login_name()}
    try:
        results = client.request("POST", "/v1/jobs", body, is_idempotent=True)["jobs"]
    except ApiError as error:
        raise _locate(error, file, given) from None
    except CommandError as error:
        if not client.url:  # No request was sent.
            raise
        raise CommandError(f"{error}; to repeat the submission safely, add --key {key}") from None
    for result in results:
        typer.echo(result["id"])
        if not result["created"]:
            typer.echo(f"job {result['id']} was already submitted with this key", err=True)
        if result["warning"]:
            typer.echo(escape(f"job {result['id']} waits: {result['warning']}"), err=True)
    return [each["id"] for each in results]


def _has_sources(job: Any) -> bool:
    """Return whether a job, which may not be valid, names local files."""
    files = job.get("files") if isinstance(job, dict) else None
    return isinstance(files, list) and any(isinstance(f, dict) and "source" in f for f in files)


def _is_definition_file(word: str) -> bool:
    has_extension = os.path.splitext(word)[1].lower() in FORMATS
    return has_extension and os.path.isfile(word) and not os.access(word, os.X_OK)


def _is_wrapped(file: Definition) -> bool:
    return isinstance(file.value, dict) and isinstance(file.value.get("jobs"), list)


def _jobs_in(file: Definition) -> list[Any]:
    """Return the jobs of a file that holds one job, a list, or a list under `jobs`."""
    if not _is_wrapped(file):
        return file.value if isinstance(file.value, list) else [file.value]
    for field in file.value:
        if field != "jobs":
            problem = f"{escape(field)}: this field is not known beside jobs; move it into each job"
            raise DefinitionError(file.source, problem, file.line_of(field))
    return list(file.value["jobs"])


def _locate(error: ApiError, file: Definition | None, given: Mapping[str, Any]) -> CommandError:
    """Return the error with the flag, or with the file, line and field, that is at fault."""
    path, _, problem = str(error).partition(": ")
    found = re.match(r"jobs(\[\d+\])?\.?(.*)", path, re.DOTALL)
    if not found or not isinstance(error.body, dict) or "details" not in error.body:
        return error
    if file is None:
        field = re.split(r"[.\[]", found[2])[0]
        flags = " or ".join(flag_of(name) for name in given if FIELDS[name] == field)
        kind = MisuseError if error.status == 400 else CommandError
        return kind(escape(f"{flags or flag_of(field)}: {problem}"))
    if not _is_wrapped(file):
        path = path.removeprefix("jobs") if isinstance(file.value, list) else found[2]
    return DefinitionError(file.source, escape(f"{path or 'jobs'}: {problem}"), file.line_of(path))


def _login_name() -> str:
    try:
        return getpass.getuser()
    except (KeyError, OSError):  # The UID has no name.
        return ""
