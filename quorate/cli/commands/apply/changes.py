"""Check a file that may mix kinds of workload with all their schedulers, and then apply it."""

import json
from dataclasses import replace
from typing import Any, NamedTuple

import typer

from protocol.support.text import escape
from quorate.cli.commands.batch import submission as batch
from quorate.cli.commands.cron import changes as cron
from quorate.cli.commands.elastic import changes as elastic
from quorate.cli.commands.frameworks.batch_files import add_content_keys
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.definitions import parse_definition
from quorate.cli.commands.frameworks.dry_runs import dry_run, print_changes
from quorate.cli.commands.frameworks.loader import Prepared, prepare
from quorate.cli.commands.frameworks.options import SchedulerTarget, Variables
from quorate.cli.commands.frameworks.problems import DefinitionError
from quorate.cli.commands.frameworks.workload_kinds import (
    BATCH,
    CRON,
    ELASTIC,
    SERVICE,
    STATEFUL,
    WorkloadKind,
    split_by_kind,
)
from quorate.cli.commands.service import changes as service
from quorate.cli.commands.stateful import changes as stateful
from quorate.cli.target import CommandError, MisuseError

ELASTIC_WAIT_S = 600.0


class Part(NamedTuple):
    """The documents that one request applies, and the report of their dry run."""

    kind: WorkloadKind
    client: SchedulerClient
    prepared: Prepared
    report: dict[str, Any]


def plan(
    cluster: SchedulerTarget, file: str, variables: Variables, form: str, *, is_forced: bool
) -> None:
    """Print the changes of a file. Raises: CommandError if `apply` would be refused."""
    parts = _check(cluster, file, variables, is_forced=is_forced)
    if form == "json":
        typer.echo(json.dumps([{"kind": each.kind.name} | each.report for each in parts], indent=2))
    for part in parts if form != "json" else ():
        if part.kind != SERVICE:
            print_changes(part.kind, part.report)
            continue
        typer.echo(
            "services:" if part.report["steps"] else "services: ", nl=bool(part.report["steps"])
        )
        service.print_steps(part.report)
    for part in parts:
        if part.kind == SERVICE:
            service.warn_of_volumes(part.client.scheduler, part.report)
            if not is_forced:
                service.require_no_obstacles(part.report)


def apply(
    cluster: SchedulerTarget,
    file: str,
    variables: Variables,
    *,
    is_forced: bool,
    is_agreed: bool,
    waits: bool,
) -> None:
    """Apply the kinds of a file one after another, if all are valid. Raises: CommandError."""
    parts, confirmed = _check(cluster, file, variables, is_forced=is_forced), 0
    for part in parts:
        if part.kind == SERVICE and not is_forced:
            service.require_no_obstacles(part.report)
        if part.kind == SERVICE and not is_agreed:
            actions = (each for step in part.report["steps"] for each in step)
            deleted = {
                each["id"]: each["deletedVolumes"] for each in actions if each.get("deletedVolumes")
            }
            confirmed = service.confirm_deletion(deleted)
    for part in parts:  # A refused upload must not leave the file half applied.
        part.prepared.upload(part.client)
    for index, (kind, client, prepared, _) in enumerate(parts):
        definition = prepared.definition
        try:
            if index and waits:  # Unused content may have expired during the wait.
                prepared.upload(client)
            if kind == STATEFUL:
                stateful.define(client, definition, is_forced=is_forced, waits=waits)
            elif kind == SERVICE:
                service.deploy(
                    client,
                    definition,
                    is_forced=is_forced,
                    is_agreed=is_agreed,
                    waits=waits,
                    confirmed=confirmed,
                )
            elif kind == ELASTIC:
                elastic.define(client, definition, ELASTIC_WAIT_S if waits else 0)
            elif kind == CRON:
                cron.define(client, definition)
            elif kind == BATCH:
                batch.apply_jobs(client, definition)
        except CommandError as error:
            if not (rest := dict.fromkeys(each.kind.name for each in parts[index + 1 :])):
                raise
            skipped = f"the file's remaining documents ({', '.join(rest)}) were not applied"
            raise CommandError(f"{error}\nquorate: {skipped}") from None


def _check(
    cluster: SchedulerTarget, file: str, variables: Variables, *, is_forced: bool
) -> list[Part]:
    """Let each scheduler check its documents. Raises: DefinitionError with all their problems."""
    if file.endswith(".aurora"):
        raise MisuseError(escape(f"{file} is in Aurora's language; use `quorate aurora`"))
    whole, requests = split_by_kind(parse_definition(file, variables))
    problems, parts = list(whole.problems), []
    for kind, definition in requests:
        client = SchedulerClient(
            replace(cluster, group=kind.scheduler.group, name=kind.scheduler.name)
        )
        try:
            prepared = prepare(client, kind, definition, is_forced=is_forced)
            if kind == BATCH:
                add_content_keys(prepared.definition)
            report = dry_run(client, kind, prepared.definition, is_forced=is_forced)
        except DefinitionError as error:
            problems += error.problems
        except CommandError as error:
            if not problems:
                raise
            typer.echo(f"quorate: warning: cannot check the kind {kind.name}: {error}", err=True)
        else:
            parts.append(Part(kind, client, prepared, report))
    if problems:
        raise DefinitionError(whole.source, problems=problems)
    return parts
