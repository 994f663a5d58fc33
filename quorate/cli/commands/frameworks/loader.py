"""Turn a definition file into the body of a request, for every kind of workload.

A local file becomes its content or its digest, and a reference to a secret gets the secret's
version. A change of either therefore changes the definition, which restarts the instances.
"""

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import msgspec
import typer

from protocol.errors import QuorateError
from protocol.support.text import escape
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.definitions import Definition, parse_definition
from quorate.cli.commands.frameworks.dry_runs import dry_run
from quorate.cli.commands.frameworks.options import NO_VARIABLES, Variables
from quorate.cli.commands.frameworks.task_inputs import (
    LocalFile,
    local_files,
    pin_versions,
    secret_uses,
    workloads_in,
)
from quorate.cli.commands.frameworks.workload_kinds import BATCH, WorkloadKind, of_kind
from quorate.cli.target import CommandError

if TYPE_CHECKING:
    from protocol.transport.operator_client import OperatorClient

T = TypeVar("T")
Json = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Prepared:
    """A definition that is ready to be checked, and the content to store before it is sent."""

    definition: Definition
    uploads: list[tuple[str, LocalFile]] = field(default_factory=list)  # each with its role

    def upload(self, client: SchedulerClient) -> None:
        """Store the content in the masters. Raises: CommandError."""
        if self.uploads:
            _with_masters(client, self._upload)

    async def _upload(self, masters: "OperatorClient") -> None:
        from schedulers.uploads import UploadError, upload

        for role, local in {(at, each.source): (at, each) for at, each in self.uploads}.values():
            try:
                stored = await upload(masters, role, local.source, "")
            except UploadError as error:
                raise CommandError(escape(str(error))) from None
            if stored.digest != local.entry["digest"]:
                raise CommandError(escape(f"{local.source} changed meanwhile; try again"))


def load_definition(
    client: SchedulerClient,
    file: str,
    kind: WorkloadKind,
    variables: Variables = NO_VARIABLES,
    *,
    is_dry: bool = False,
    is_forced: bool = False,
) -> Definition:
    """Return the definition to send. Unless `is_dry`, the masters store its large local files.

    Raises: CommandError, OSError.
    """
    definition = of_kind(parse_definition(file, variables), kind)
    prepared = prepare(client, kind, definition, is_forced=is_forced)
    if not is_dry:
        prepared.upload(client)
    return prepared.definition


def prepare(
    client: SchedulerClient, kind: WorkloadKind, definition: Definition, *, is_forced: bool
) -> Prepared:
    """Read the local files and look up the secrets. The definition's value is changed in place.

    Nothing is stored. A valid definition that refers to neither causes no request.
    Raises: CommandError.
    """
    workloads = dict(workloads_in(definition.value))
    files = [
        (path, local)
        for path, fields in workloads.items()
        for local in local_files(fields, path, definition.directory)
    ]
    described: dict[Path, Json] = {}  # Many workloads often have the same file.
    found = [(f"{local.path}/source", _describe(local, described)) for _, local in files]
    definition = definition.with_problems([each for each in found if each[1]])
    stored = [(path, local) for path, local in files if local.entry.get("digest")]
    secret_users = {path: each for path, each in workloads.items() if any(secret_uses(each))}
    if not (definition.problems or stored or secret_users):
        return Prepared(definition)
    # Only the scheduler knows the role of a workload that names none. Without its versions, an
    # unchanged workload looks changed, so only the final request decides permissions and conflicts.
    report = dry_run(client, kind, definition, is_forced=is_forced, ignored=(403, 409))
    roles = _roles(client, workloads, report)
    if secret_users:
        _resolve_secrets(client, kind, [(roles[at], each) for at, each in secret_users.items()])
    return Prepared(definition, [(roles[path], local) for path, local in stored])


def _describe(local: LocalFile, described: dict[Path, Json]) -> str:
    """Replace `source` by the content or its digest. Return the problem, if there is one."""
    from schedulers.uploads import UploadError, describe_upload

    entry = local.entry
    if not isinstance(source := entry.pop("source"), str) or not source or "\0" in source:
        return "expected the path of a local file or folder"
    entry.setdefault("path", local.source.name)
    if other := next((each for each in ("content", "secret", "digest") if each in entry), None):
        return f"a file has either source or {other}; remove one"
    try:
        if local.source not in described:
            described[local.source] = msgspec.to_builtins(describe_upload(local.source, ""))
    except UploadError as error:
        return str(error)
    for name, value in described[local.source].items():
        entry.setdefault(name, value)
    return ""


def _roles(client: SchedulerClient, workloads: dict[str, Json], report: Json) -> dict[str, str]:
    """Return each workload's role by its path. An older scheduler reports none."""
    listed = (each["role"] for each in report.get("changes", ()))
    reported = report.get("roles") or dict(zip(workloads, listed, strict=False))
    return {
        path: reported.get(path) or fields.get("role") or client.target.role or "default"
        for path, fields in workloads.items()
    }


def _resolve_secrets(
    client: SchedulerClient, kind: WorkloadKind, workloads: list[tuple[str, Json]]
) -> None:
    from schedulers.secret_versions import secret_versions

    async def look_up(masters: "OperatorClient") -> dict[str, dict[str, int]]:
        return {role: await secret_versions(masters, role) for role in dict(workloads)}

    uses = [(role, use) for role, fields in workloads for use in secret_uses(fields)]
    try:
        versions = _with_masters(client, look_up)
    except (CommandError, QuorateError) as error:
        if kind != BATCH and not all(use.is_alias for _, use in uses):
            raise CommandError(f"cannot look up the versions of the secrets: {error}") from None
        _warn([f"cannot look up the versions of the secrets: {error}"])
        return
    _warn(
        f"the role {role} has no secret {use.name}; unless the agents have it in secrets_dir, run "
        f"`quorate secret set {use.name} --role {role}`"
        for role, use in uses
        if use.name not in versions[role]
    )
    if kind != BATCH:  # A new version must not make a repeated submission a different job.
        for role, fields in workloads:
            pin_versions(fields, versions[role])


def _with_masters(client: SchedulerClient, use: Callable[["OperatorClient"], Awaitable[T]]) -> T:
    from quorate.cli.client import connect, run

    if not client.knows_masters:
        raise CommandError("--url does not name the masters; pass --masters too")

    async def call() -> T:
        masters = await connect(client.target)
        try:
            return await use(masters)
        finally:
            await masters.close()

    return run(call())


def _warn(texts: Iterable[str]) -> None:
    for text in dict.fromkeys(texts):
        typer.echo(escape(f"quorate: warning: {text}"), err=True)
