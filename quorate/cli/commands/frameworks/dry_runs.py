"""Let a scheduler check a definition without changing anything, and print the planned changes."""

import json
from collections.abc import Collection
from itertools import takewhile
from typing import Any

import typer

from protocol.support.text import escape
from quorate.cli.commands.frameworks.batch_files import batch_request
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.definitions import FORCE, Definition
from quorate.cli.commands.frameworks.workload_kinds import BATCH, SERVICE, STATEFUL, WorkloadKind
from quorate.cli.target import CommandError

VALUE_CHARACTERS_MAX = 60
CONTEXT_CHARACTERS = 15  # before the first difference of two long values
VERBS = {"created": "create", "updated": "update"}

Json = dict[str, Any]


def dry_run(
    client: SchedulerClient,
    kind: WorkloadKind,
    definition: Definition,
    *,
    is_forced: bool = False,
    ignored: Collection[int] = (),
) -> Json:
    """Return the scheduler's report. It is empty after an `ignored` status or from an old replica.

    Raises: DefinitionError, also for the problems that the definition already has; CommandError.
    """
    body, query = definition.value, None
    if kind in (SERVICE, STATEFUL):
        query = {"dryRun": "true"} | ({"force": "true"} if is_forced else {})
    elif kind == BATCH:
        body = batch_request(definition)
    try:
        report: Json = client.request(
            "POST", kind.plan_route, body, query=query, is_idempotent=True
        )
    except ApiError as error:
        if error.status in ignored or (error.status in (404, 405) and query is None):
            report = {}
        elif error.status in (400, 409, 413, 422):
            raise definition.refusal(error.body, str(error).replace(*FORCE)) from None
        else:
            raise
    except CommandError:
        definition.require_valid()  # The user can correct these while the scheduler is down.
        raise
    definition.require_valid()
    return report


def print_changes(kind: WorkloadKind, report: Json) -> None:
    """Print the report for any kind other than services, whose report has steps."""
    if "changes" not in report:
        typer.echo(f"{kind.name}: upgrade the {kind.scheduler.name} scheduler to see the changes")
    for each in report.get("changes", ()):
        if each["change"] == "unchanged":
            typer.echo(escape(f"{kind.name} {each['name']}: no changes"))
        else:
            typer.echo(escape(f"{kind.name} {each['name']}: {VERBS[each['change']]}"))
            print_fields(each["fields"])


def print_fields(fields: list[Json]) -> None:
    """Print each changed field. Long values are cut to the part where they start to differ."""
    for each in fields:
        texts = [json.dumps(each[side], ensure_ascii=False) for side in ("from", "to")]
        equal = takewhile(lambda pair: pair[0] == pair[1], zip(*texts, strict=False))
        start = len(list(equal)) - CONTEXT_CHARACTERS
        if start > 0 and max(map(len, texts)) > VALUE_CHARACTERS_MAX:
            texts = [f"…{text[start:]}" for text in texts]
        old, new = map(_brief, texts)
        typer.echo(escape(f"  {each['path']}: {old} -> {new}"))


def _brief(text: str) -> str:
    return text if len(text) <= VALUE_CHARACTERS_MAX else f"{text[: VALUE_CHARACTERS_MAX - 1]}…"
