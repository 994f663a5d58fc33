"""Apply recommended sizes to the services of the services scheduler."""

import math
import sys
import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import redirect_stdout
from copy import deepcopy
from functools import partial

import typer

from observability.capacity.series import CPUS, MEM
from observability.capacity.sizing import MIB, Recommendation
from protocol.support.text import escape
from quorate.cli.commands.capacity.ownership import list_workloads, match_services
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.commands.service.paths import API, Json, service_path
from quorate.cli.commands.service.progress import follow_deployment
from quorate.cli.target import CommandError

# Smaller tasks may fail to start, because start-up needs more than the samples show.
SMALLEST = {CPUS: 0.01, MEM: 32}
CHANGE_MIN = 0.05  # A smaller change does not justify a restart.
POLL_S = 0.5

Sizes = dict[str, dict[str, float]]  # Cores or MiB, by container and resource.


def resize_services(
    scheduler: SchedulerTarget, rows: Sequence[Recommendation], watch_s: float
) -> None:
    """Deploy each resized service in turn. Progress goes to stderr, after the report on stdout.

    Raises: CommandError if a name is ambiguous, in which case nothing has changed, or if a resized
    service fails. The remaining services are then unchanged.
    """
    client = SchedulerClient(scheduler)
    is_changed = False
    for service, by_container in _find_sizes(client, scheduler.name, rows).items():
        before = client.get(service_path(service))
        if (resized := _resize(before["definition"], by_container)) != before["definition"]:
            is_changed = True
            with redirect_stdout(sys.stderr):
                _deploy(client, before, resized, watch_s)
    if not is_changed:
        typer.echo(
            f"no changes: all sizes are within {CHANGE_MIN:.0%} of the recommendation", err=True
        )


def _find_sizes(
    client: SchedulerClient, scheduler: str, rows: Sequence[Recommendation]
) -> dict[str, Sizes]:
    """Return the recommended sizes of the scheduler's services. Raises: CommandError."""
    roles = {each["id"]: each["role"] for each in client.get(f"{API}/services")["services"]}
    workloads = match_services(
        (row.identity for row in rows), scheduler, roles, partial(list_workloads, client.target)
    )
    names = {workload: name for name, workload in workloads.items()}
    sizes: dict[str, Sizes] = defaultdict(lambda: defaultdict(dict))
    for row in rows:
        if row.recommended is not None and row.identity in names:
            service, _, container = names[row.identity].partition(":")
            amount = row.recommended if row.resource == CPUS else math.ceil(row.recommended / MIB)
            sizes[service][container][row.resource] = max(amount, SMALLEST[row.resource])
    if not sizes:
        raise CommandError(
            f"none of these recommendations is for a service of the scheduler {scheduler}; "
            "`quorate service list` shows the services and their roles"
        )
    return sizes


def _deploy(client: SchedulerClient, before: Json, resized: Json, watch_s: float) -> None:
    """Deploy a definition, and roll it back if a new instance fails. Raises: CommandError.

    An instance without checks counts as available as soon as it runs, so the deployment can succeed
    before the instance has reached its memory limit.
    """
    service, path = before["id"], service_path(before["id"])
    try:
        started = client.request("POST", f"{API}/apply", resized, is_idempotent=True)
    except ApiError as error:
        raise CommandError(escape(f"{service} was not resized: {error}")) from None
    follow_deployment(client, started["deploymentId"])
    if (failure := _await_failure(client, before, watch_s)) is None:
        return
    outcome = f"{service} failed with its new size: {failure['message']}"
    typer.echo("rolling back")
    try:
        is_deploying = client.get(path)["deploymentId"] == started["deploymentId"]
        query = {} if is_deploying else {"version": before["version"]}
        rollback = client.request("POST", f"{path}/rollback", {}, query=query)
        follow_deployment(client, rollback["deploymentId"])
        outcome += "; it has its previous size again"
    except CommandError as error:
        outcome += f"; its previous size was not restored: {error}"
    raise CommandError(escape(f"{outcome}; see `quorate task logs {failure['taskId']} --stderr`"))


def _await_failure(client: SchedulerClient, before: Json, watch_s: float) -> Json | None:
    """Return the failure of a task that started after the status `before`, or None in time."""
    old_tasks = {task for member in before["members"] for task in member["taskIds"]}
    deadline_s = time.monotonic() + watch_s
    if watch_s:
        typer.echo(escape(f"{before['id']}: watching for failures for {watch_s:g} s"))
    while True:
        failure: Json | None = client.get(service_path(before["id"]))["lastFailure"]
        if failure and failure != before["lastFailure"] and failure["taskId"] not in old_tasks:
            return failure
        if time.monotonic() >= deadline_s:
            return None
        time.sleep(POLL_S)


def _resize(definition: Json, by_container: Sizes) -> Json:
    """Return an app or a pod with new sizes, in cores and MiB. An app's container is ""."""
    resized = deepcopy(definition)
    if "containers" in resized:
        parts = {each["name"]: each["resources"] for each in resized["containers"]}
    else:
        parts = {"": resized}
    for container, amounts in by_container.items():
        for resource, amount in amounts.items() if container in parts else ():
            before = parts[container][resource]
            if abs(amount - before) > CHANGE_MIN * before:
                parts[container][resource] = amount
                name = f"{definition['id']}{container and ':'}{container}"
                unit = "MiB" if resource == MEM else ""
                line = f"{name} {resource}: {before:g}{unit} -> {amount:g}{unit}"
                typer.echo(escape(line), err=True)
    return resized
