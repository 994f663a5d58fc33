"""Submit the jobs that the flags or the file of `quorate batch submit` describe."""

import os
import re
import secrets
from collections.abc import Mapping
from typing import Any

import typer

from protocol.support.text import escape
from quorate.cli.commands.batch.job_flags import FIELDS, flag_of, job_of
from quorate.cli.commands.frameworks.batch_files import (
    batch_request,
    is_wrapped,
    jobs_in,
    login_name,
)
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.definitions import Definition
from quorate.cli.commands.frameworks.file_formats import FORMATS
from quorate.cli.commands.frameworks.loader import load_definition, prepare
from quorate.cli.commands.frameworks.options import NO_VARIABLES, SchedulerTarget, Variables
from quorate.cli.commands.frameworks.problems import DefinitionError
from quorate.cli.commands.frameworks.workload_kinds import BATCH
from quorate.cli.target import CommandError, MisuseError

JOBS = "/v1/jobs"


def submit(scheduler: SchedulerTarget, options: Mapping[str, Any]) -> list[str]:
    """Queue the jobs, and print and return their IDs. Raises: CommandError, OSError."""
    given = {name: options[name] for name in FIELDS if options.get(name) not in (None, "", [], ())}
    if options["file"] and given:
        raise MisuseError(f"{flag_of(next(iter(given)))} cannot be combined with --file")
    if not options["file"] and not given.keys() & {"command", "image"}:
        raise MisuseError("no command: pass --file, or run `quorate batch submit -- echo hello`")
    if len(words := given.get("command", ())) == 1 and _is_definition_file(words[0]):
        raise MisuseError(escape(f"{words[0]} is not a program; write --file {words[0]}"))
    variables = Variables(options.get("var") or (), options.get("var_file") or ())
    if not options["file"] and variables != NO_VARIABLES:
        raise MisuseError("--var and --var-file need --file; set a job's variables with --env")
    client = SchedulerClient(scheduler)
    file = load_definition(client, options["file"], BATCH, variables) if options["file"] else None
    jobs = jobs_in(file) if file else [_resolve(client, job_of(given), given)]
    # Every job gets a key, so that the request can be repeated after a failover.
    key = options["key"] or secrets.token_hex(8)
    keyed = [
        {"key": key if len(jobs) == 1 else f"{key}.{index}"} | job if isinstance(job, dict) else job
        for index, job in enumerate(jobs)
    ]
    body = {"jobs": keyed, "owner": login_name()}
    try:
        results = client.request("POST", JOBS, body, is_idempotent=True)["jobs"]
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
        _warn_of_wait(result)
    return [each["id"] for each in results]


def apply_jobs(client: SchedulerClient, file: Definition) -> None:
    """Queue the jobs of a loaded file, all of which have keys. Raises: CommandError."""
    try:
        results = client.request("POST", JOBS, batch_request(file), is_idempotent=True)["jobs"]
    except ApiError as error:
        raise _locate(error, file, {}) from None
    for result in results:
        outcome = "submitted" if result["created"] else "was already submitted"
        typer.echo(f"batch job {result['id']} {outcome}")
        _warn_of_wait(result)


def _warn_of_wait(result: Mapping[str, Any]) -> None:
    if result["warning"]:
        typer.echo(escape(f"job {result['id']} waits: {result['warning']}"), err=True)


def _resolve(client: SchedulerClient, job: dict[str, Any], given: Mapping[str, Any]) -> Any:
    """Return the job of the flags, after the masters have stored its local files."""
    try:
        prepared = prepare(client, BATCH, Definition("", "", "json", [job]), is_forced=False)
    except DefinitionError as error:
        first = error.problems[0]
        if not first.field:
            raise CommandError(escape(first.text)) from None
        path, _, problem = first.text.partition(": ")
        raise MisuseError(escape(f"{_flags_of(path, given)}: {problem}")) from None
    prepared.upload(client)
    return job


def _flags_of(path: str, given: Mapping[str, Any]) -> str:
    field = re.split(r"[.\[]", path)[0]
    return " or ".join(flag_of(name) for name in given if FIELDS[name] == field) or flag_of(field)


def _is_definition_file(word: str) -> bool:
    has_extension = os.path.splitext(word)[1].lower() in FORMATS
    return has_extension and os.path.isfile(word) and not os.access(word, os.X_OK)


def _locate(error: ApiError, file: Definition | None, given: Mapping[str, Any]) -> CommandError:
    """Return the error with the flag, or with the file, line and field, that is at fault."""
    path, _, problem = str(error).partition(": ")
    found = re.match(r"jobs(\[\d+\])?\.?(.*)", path, re.DOTALL)
    if not found or not isinstance(error.body, dict) or "details" not in error.body:
        return error
    if file is None:
        kind = MisuseError if error.status == 400 else CommandError
        return kind(escape(f"{_flags_of(found[2], given)}: {problem}"))
    if len(error.body["details"]) > 1 or file.origins:
        return file.refusal(error.body, str(error))
    if not is_wrapped(file):
        path = path.removeprefix("jobs") if isinstance(file.value, list) else found[2]
    return DefinitionError(file.source, escape(f"{path or 'jobs'}: {problem}"), file.line_of(path))
