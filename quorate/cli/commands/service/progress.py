"""Print the progress of a deployment until it ends."""

import contextlib
import re
import time

import typer

from protocol.support.text import escape
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.service.paths import API, Json, service_path
from quorate.cli.target import CommandError

POLL_S = 0.25
EXPLAIN_AFTER_S = 2.0  # An instance normally waits for a moment, which needs no explanation.


def follow_deployment(client: SchedulerClient, deployment_id: str) -> None:
    """Return when the deployment has succeeded or waits for the promotion of its canaries.

    Raises: CommandError if it fails or is canceled, after following its rollback.
    """
    try:
        deployment = _follow(client, deployment_id)
        if deployment["state"] == "succeeded":
            if deployment["steps"]:
                typer.echo(f"deployment {deployment_id} succeeded")
            return
        if deployment["state"] == "canary":
            for service in _ids(deployment, "canary"):
                typer.echo(
                    f"the canaries are available; run `quorate service promote {service}` or "
                    f"`quorate service rollback {service}`"
                )
            return
        outcome = escape(
            f"deployment {deployment_id} {deployment['state']}: {deployment['reason']}"
        )
        hint = _logs_hint(client, deployment)
        if deployment["rollbackId"]:
            typer.echo("rolling back")
            rollback = _follow(client, deployment["rollbackId"])
            outcome += f"; the rollback {rollback['state']}"
    except KeyboardInterrupt:
        typer.echo("quorate: the deployment continues; see `quorate service list`", err=True)
        raise
    raise CommandError(outcome + hint)


def _logs_hint(client: SchedulerClient, deployment: Json) -> str:
    """Name the task whose output explains the failure, since a rollback removes its instance."""
    for service in _ids(deployment, "ended"):
        with contextlib.suppress(ApiError):
            failure = client.get(service_path(service))["lastFailure"]
            if failure and failure["at"] >= deployment["version"]:
                return f"; see `quorate task logs {failure['taskId']} --stderr`"
    return ""


def _follow(client: SchedulerClient, deployment_id: str) -> Json:
    shown: dict[str, str] = {}
    began_s = time.monotonic()
    while True:
        deployment: Json = client.get(f"{API}/deployments/{deployment_id}")
        explains = time.monotonic() - began_s > EXPLAIN_AFTER_S
        for action in (each for step in deployment["steps"] for each in step):
            if action["state"] in ("pending", "ended"):
                continue
            line = _describe(action, explains=explains)
            # A countdown alone is no reason for another line.
            if shown.get(action["id"]) != (key := re.sub(r"for \d+ s", "", line)):
                shown[action["id"]] = key
                typer.echo(escape(line))
        if deployment["state"] != "running":
            return deployment
        time.sleep(POLL_S)


def _describe(action: Json, *, explains: bool) -> str:
    if action["action"] == "stop":
        return f"{action['id']}: {'removed' if action['state'] == 'done' else 'stopping'}"
    counts = "{id}: {updated}/{instances} up to date, {available} available, {running} running"
    reason = f"; {action['reason']}" if action["reason"] and explains else ""
    return counts.format_map(action) + reason


def _ids(deployment: Json, state: str) -> list[str]:
    return [each["id"] for step in deployment["steps"] for each in step if each["state"] == state]
