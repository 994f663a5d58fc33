"""Apply recommended sizes to the services of the services scheduler."""

import math
import sys
from collections import defaultdict
from collections.abc import Sequence
from contextlib import redirect_stdout
from copy import deepcopy

import typer

from observability.capacity.series import CPUS, MEM
from observability.capacity.sizing import MIB, Recommendation
from protocol.support.text import escape
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.commands.service.paths import API, Json, service_path
from quorate.cli.commands.service.progress import follow_deployment
from quorate.cli.target import CommandError

# Smaller tasks may fail to start, because start-up needs more than the samples show.
SMALLEST = {CPUS: 0.01, MEM: 32}
CHANGE_MIN = 0.05  # A smaller change does not justify a restart.


def resize_services(scheduler: SchedulerTarget, rows: Sequence[Recommendation]) -> None:
    """Deploy each resized service in turn. Progress goes to stderr, after the report on stdout.

    Raises: CommandError if a deployment fails. The remaining services are then unchanged.
    """
    client = SchedulerClient(scheduler)
    known = {each["id"] for each in client.get(f"{API}/services")["services"]}
    sizes: dict[str, dict[str, dict[str, float]]] = defaultdict(lambda: defaultdict(dict))
    for row in rows:
        service, _, container = f"/{row.name.lstrip('/')}".partition(":")
        if row.recommended is not None and service in known:
            amount = row.recommended if row.resource == CPUS else math.ceil(row.recommended / MIB)
            sizes[service][container][row.resource] = max(amount, SMALLEST[row.resource])
    if not sizes:
        raise CommandError(
            f"none of these names is a service of the scheduler {scheduler.name}; "
            "`quorate service list` shows them"
        )
    changed = {}
    for service, by_container in sizes.items():
        definition = client.get(service_path(service))["definition"]
        if (resized := _resize(definition, by_container)) != definition:
            changed[service] = resized
    if not changed:
        typer.echo(
            f"no changes: all sizes are within {CHANGE_MIN:.0%} of the recommendation", err=True
        )
    for service, definition in changed.items():
        try:
            started = client.request("POST", f"{API}/apply", definition, is_idempotent=True)
        except ApiError as error:
            raise CommandError(escape(f"{service} was not resized: {error}")) from None
        with redirect_stdout(sys.stderr):
            follow_deployment(client, started["deploymentId"])


def _resize(definition: Json, by_container: dict[str, dict[str, float]]) -> Json:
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
