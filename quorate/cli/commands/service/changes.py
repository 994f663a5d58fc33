"""The `quorate service` commands that start or plan a deployment."""

import json
from collections.abc import Callable

import typer

from protocol.support.flags import confirm
from protocol.support.text import count_of, escape
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.definitions import Definition
from quorate.cli.commands.frameworks.dry_runs import print_fields
from quorate.cli.commands.frameworks.loader import load_definition
from quorate.cli.commands.frameworks.options import NO_VARIABLES, SchedulerTarget, Variables
from quorate.cli.commands.frameworks.workload_kinds import SERVICE
from quorate.cli.commands.service.paths import API, Json, service_path
from quorate.cli.commands.service.progress import follow_deployment
from quorate.cli.commands.service.surviving_volumes import warn_of_surviving_volumes
from quorate.cli.target import CommandError


def apply(
    scheduler: SchedulerTarget,
    file: str,
    variables: Variables = NO_VARIABLES,
    *,
    is_forced: bool,
    is_agreed: bool = False,
    waits: bool,
) -> None:
    """Deploy a definition file. Raises: CommandError."""
    client = SchedulerClient(scheduler)
    definition = load_definition(client, file, SERVICE, variables)
    deploy(client, definition, is_forced=is_forced, is_agreed=is_agreed, waits=waits)


def deploy(
    client: SchedulerClient,
    definition: Definition,
    *,
    is_forced: bool,
    is_agreed: bool,
    waits: bool,
    confirmed: int = 0,
) -> None:
    """Deploy a loaded file, whose user has `confirmed` the deletion of this many volumes.

    Raises: CommandError.
    """
    query = {"force": "true"} if is_forced else {}
    report = _confirming(
        lambda limit: _send_file(client, definition, query | limit),
        is_agreed=is_agreed,
        allowed=confirmed,
    )
    print_steps(report)
    warn_of_volumes(client.scheduler, report)
    _follow(client, report["deploymentId"], waits=waits)


def plan(
    scheduler: SchedulerTarget, file: str, form: str, variables: Variables = NO_VARIABLES
) -> None:
    """Print the steps for a definition file. Raises: CommandError if it would be refused."""
    client = SchedulerClient(scheduler)
    definition = load_definition(client, file, SERVICE, variables, is_dry=True)
    report = _confirming(lambda _: _send_file(client, definition, {"dryRun": "true"}))
    if form == "json":
        typer.echo(json.dumps(report, indent=2))
    else:
        print_steps(report)
    warn_of_volumes(scheduler, report)
    require_no_obstacles(report)


def require_no_obstacles(report: Json) -> None:
    """Raises: CommandError if the deployment of a dry run's report needs `--force`."""
    reasons = [f"{each['id'] or 'the change'}: {each['reason']}" for each in report["obstacles"]]
    reasons += (f"the deployment {each} is still running" for each in report["conflicts"])
    if reasons:
        raise CommandError(
            escape(f"`apply` would be refused without --force: {'; '.join(reasons)}")
        )


def confirm_deletion(deleted: dict[str, int]) -> int:
    """Ask before the volumes of these services are deleted, and return their number."""
    if deleted:
        listed = (f"{name} with {count_of(count, 'volume')}" for name, count in deleted.items())
        confirm(escape(f"Delete {', '.join(listed)}, and all data in them?"), is_agreed=False)
    return sum(deleted.values())


def change(
    scheduler: SchedulerTarget,
    service: str,
    action: str,
    *,
    method: str = "POST",
    body: Json | None = None,
    version: str = "",
    is_forced: bool = False,
    is_agreed: bool = False,
    waits: bool,
) -> None:
    """Request an action on one service and follow its deployment. Raises: CommandError."""
    client, path = SchedulerClient(scheduler), f"{service_path(service)}/{action}".rstrip("/")
    query = ({"force": "true"} if is_forced else {}) | ({"version": version} if version else {})

    def send(limit: Json) -> Json:
        is_idempotent = action == "scale"
        started: Json = client.request(
            method, path, body, query=query | limit, is_idempotent=is_idempotent
        )
        return started

    started = _confirming(send, is_agreed=is_agreed)
    warn_of_volumes(scheduler, started)
    _follow(client, started["deploymentId"], waits=waits)


def _confirming(send: Callable[[Json], Json], *, is_agreed: bool = False, allowed: int = 0) -> Json:
    """Send a change, and ask the user first if the scheduler says that it deletes volumes.

    The scheduler enforces the confirmed number, so a change during the question deletes no more.
    Raises: CommandError.
    """
    while True:
        try:
            return send({} if is_agreed else {"maxDeletedVolumes": allowed})
        except ApiError as error:
            deleted = error.body.get("deletedVolumes") if isinstance(error.body, dict) else None
            if not deleted:
                raise CommandError(_in_flags(error)) from None
        allowed = confirm_deletion(deleted)


def _send_file(client: SchedulerClient, definition: Definition, query: Json) -> Json:
    try:
        report: Json = client.request(
            "POST", f"{API}/apply", definition.value, query=query, is_idempotent=True
        )
    except ApiError as error:
        if error.status not in (400, 422):
            raise
        raise definition.refusal(error.body, _in_flags(error)) from None
    return report


def warn_of_volumes(scheduler: SchedulerTarget, report: Json) -> None:
    """Warn of new instances whose earlier volumes survived a restore."""
    actions = (each for step in report.get("steps", ()) for each in step)
    names = [name for each in actions for name in each.get("newVolumesFor", ())]
    warn_of_surviving_volumes(scheduler, names)


def _in_flags(error: ApiError) -> str:
    return escape(str(error)).replace("force=true", "--force")


def _follow(client: SchedulerClient, deployment_id: str, *, waits: bool) -> None:
    if waits:
        follow_deployment(client, deployment_id)
    else:
        typer.echo(f"deployment {deployment_id} started")


def print_steps(report: Json) -> None:
    """Print the warnings and the steps of a deployment or a dry run."""
    for warning in report["warnings"]:
        typer.echo(escape(f"quorate: warning: {warning}"), err=True)
    if not report["steps"]:
        typer.echo("no changes")
    for number, step in enumerate(report["steps"], 1):
        for action in step:
            before, after = action["instances"]["from"], action["instances"]["to"]
            count = str(after) if before == after else f"{before} -> {after}"
            subject = f"{action['action']} {action['id']}"
            if volumes := action.get("deletedVolumes"):
                lost = f"delete, with {count_of(volumes, 'volume')}"
                is_stop = action["action"] == "stop"
                subject = f"{action['id']}: {lost}{'' if is_stop else ', and start anew'}"
            typer.echo(f"step {number}: {subject} (instances: {count})")
            print_fields([each for each in action["changes"] if each["path"] != "/instances"])
