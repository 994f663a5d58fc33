"""The `quorate elastic` commands that change clusters."""

import time
from collections.abc import Iterator
from typing import Any

import typer

from protocol.support.text import escape
from quorate.cli.commands.elastic.failures import explain_failure
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.definitions import Definition
from quorate.cli.commands.frameworks.loader import load_definition
from quorate.cli.commands.frameworks.options import NO_VARIABLES, SchedulerTarget, Variables
from quorate.cli.commands.frameworks.workload_kinds import ELASTIC
from quorate.cli.target import CommandError

CLUSTERS = "/v1/clusters"
POLL_S = 0.3

Json = dict[str, Any]


def create(
    scheduler: SchedulerTarget, file: str, wait_s: float, variables: Variables = NO_VARIABLES
) -> None:
    """Create or update the cluster in a file. Raises: CommandError."""
    client = SchedulerClient(scheduler)
    define(client, load_definition(client, file, ELASTIC, variables), wait_s)


def define(client: SchedulerClient, definition: Definition, wait_s: float) -> None:
    """Create or update a cluster. A new one whose head fails is removed. Raises: CommandError."""
    try:
        created = client.request("POST", CLUSTERS, definition.value, is_idempotent=True)
    except ApiError as error:
        if error.status not in (400, 409, 413):
            raise
        raise definition.refusal(error.body, escape(str(error))) from None
    name, shown = created["name"], ""
    typer.echo(f"{name} {created['change']}")
    for cluster in _watch(client, name, wait_s):
        if cluster["state"] == "running":
            for title, address in cluster["addresses"].items():
                typer.echo(escape(f"{title}: {address}"))
            return
        if reason := _why_failed(client, cluster):
            if created["change"] == "created":
                _remove(client, name, wait_s)
                raise CommandError(f"{name} did not start and was removed: {reason}")
            raise CommandError(f"{name} is not running: {reason}")
        if cluster["head"] and cluster["head"]["message"] not in ("", shown):
            typer.echo(f"{name}: {escape(shown := cluster['head']['message'])}", err=True)


def _why_failed(client: SchedulerClient, cluster: Json) -> str:
    if cluster["state"] == "failing" and cluster["failure"]:
        return explain_failure(client.target, cluster["failure"])
    # A head can open its port before it answers, but a server elsewhere should answer at once.
    is_final = cluster["state"] == "unreachable" and cluster["head"] is None
    return escape("; ".join(cluster["problems"])) if is_final else ""


def flex(scheduler: SchedulerTarget, name: str, direction: str, body: Json, wait_s: float) -> None:
    """Add or drain nodes, and wait until they have joined or left. Raises: CommandError."""
    client, query = SchedulerClient(scheduler), {"cluster": name}
    earlier = client.get(f"{CLUSTERS}/{name}")["failure"]
    nodes = client.request("PUT", f"/api/cluster/flex{direction}", body, query=query)["nodes"]
    if not nodes:
        raise CommandError(f"{name} has no matching node; see `quorate elastic status {name}`")
    for node in nodes:
        typer.echo(f"{node} {'added' if direction == 'up' else 'draining'}")
    for cluster in _watch(client, name, wait_s):
        states = [each["state"] for each in cluster["nodes"] if each["name"] in nodes]
        if states == (["running"] * len(nodes) if direction == "up" else []):
            return
        if direction == "up" and cluster["failure"] not in (None, earlier):
            reason = explain_failure(client.target, cluster["failure"])
            raise CommandError(f"a task of {name} failed and will be replaced: {reason}")


def flex_service(
    scheduler: SchedulerTarget, name: str, direction: str, count: int, service: str
) -> None:
    """Change the number of an auxiliary service's instances. Raises: CommandError."""
    path, body = f"/api/cluster/flex{direction}service", {"serviceName": service}
    changed = SchedulerClient(scheduler).request(
        "PUT", path, body | {"instances": count}, query={"cluster": name}
    )
    typer.echo(f"{service} scaled to {changed['instances']}")


def resize(scheduler: SchedulerTarget, name: str, node: str, profile: str) -> None:
    """Give a node another profile. Raises: CommandError."""
    path = f"{CLUSTERS}/{name}/nodes/{node}"
    (after,) = SchedulerClient(scheduler).request("PUT", path, {"profile": profile})["nodes"]
    typer.echo(f"{node} resizing" if after == node else f"{node} draining; {after} replaces it")


def remove(scheduler: SchedulerTarget, name: str, wait_s: float) -> None:
    """Remove a cluster. Raises: CommandError."""
    _remove(SchedulerClient(scheduler), name, wait_s)
    typer.echo(f"{name} {'removed' if wait_s else 'is being removed'}")


def _remove(client: SchedulerClient, name: str, wait_s: float) -> None:
    client.request("DELETE", f"{CLUSTERS}/{name}")
    try:
        for _ in _watch(client, name, wait_s):
            pass
    except ApiError as error:
        if error.status != 404:
            raise


def _watch(client: SchedulerClient, name: str, wait_s: float) -> Iterator[Json]:
    """Yield the cluster's state repeatedly. Raises: CommandError when the time is up."""
    deadline = time.monotonic() + wait_s
    while wait_s:
        yield client.get(f"{CLUSTERS}/{name}")
        if time.monotonic() > deadline:
            raise CommandError(
                f"the change did not finish within {wait_s:g} s and continues; see "
                f"`quorate elastic status {name}`"
            )
        time.sleep(POLL_S)
