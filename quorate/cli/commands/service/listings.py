"""The `quorate service` commands that show services, instances and endpoints."""

import json

import typer

from protocol.support.tables import Column
from protocol.support.text import escape
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.lists import print_list
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.commands.service.paths import API, Json, service_path

VERSIONS_SHOWN = 5
STYLES = {
    "running": "green",
    **dict.fromkeys(("deploying", "canary", "paused", "degraded", "waiting", "stopping"), "yellow"),
    **dict.fromkeys(("failed", "unreachable"), "red"),
}


def _joined(values: list[object]) -> str:
    return ",".join(str(each) for each in values if each) or "-"


def _ports(member: Json) -> str:
    return _joined([f"{name}={number}" for name, number in member["ports"].items()])


SERVICE_COLUMNS = (
    Column("SERVICE", lambda each, _: each["id"], shrinks=True),
    Column("KIND", lambda each, _: each["kind"]),
    Column("STATE", lambda each, _: each["state"]),
    Column("AVAILABLE", lambda each, _: f"{each['available']}/{each['instances']}"),
    Column("UPDATED", lambda each, _: str(each["updated"]), is_number=True),
    Column("PORTS", lambda each, _: _joined(each["servicePorts"])),
    Column("REASON", lambda each, _: each["reason"] or "-", shrinks=True),
)
INSTANCE_COLUMNS = (
    Column("TASK", lambda each, _: "\n".join(each["taskIds"]) or "-"),
    Column("STATE", lambda each, _: each["state"]),
    Column("AVAILABLE", lambda each, _: "yes" if each["isAvailable"] else "no"),
    Column("UPDATED", lambda each, _: "yes" if each["isUpdated"] else "no"),
    Column("HOST", lambda each, _: each["hostname"] or "-", shrinks=True),
    Column("PORTS", lambda each, _: _ports(each), shrinks=True),
)
ENDPOINT_COLUMNS = (
    Column("SERVICE", lambda each, _: each["service"], shrinks=True),
    Column("PORT", lambda each, _: each["portName"] or str(each["portIndex"])),
    Column("PROTOCOL", lambda each, _: each["protocol"]),
    Column("SERVICE PORT", lambda each, _: _joined([each["servicePort"]]), is_number=True),
    Column(
        "ADDRESSES",
        lambda each, _: "\n".join(f"{at['host']}:{at['port']}" for at in each["backends"]) or "-",
    ),
)


def list_services(scheduler: SchedulerTarget, form: str) -> None:
    """Print all services. Raises: CommandError."""
    services = SchedulerClient(scheduler).get(f"{API}/services")["services"]
    _print(SERVICE_COLUMNS, services, form, "no services; `quorate service apply FILE` adds one")


def list_endpoints(scheduler: SchedulerTarget, form: str) -> None:
    """Print the ports of all services. Raises: CommandError."""
    endpoints = SchedulerClient(scheduler).get(f"{API}/discovery")["endpoints"]
    _print(ENDPOINT_COLUMNS, endpoints, form, "no service has a port")


def show_status(scheduler: SchedulerTarget, name: str, form: str) -> None:
    """Print one service with its instances. Raises: CommandError."""
    service = SchedulerClient(scheduler).get(service_path(name))
    if form == "json":
        typer.echo(json.dumps(service, indent=2))
        return
    failure = service["lastFailure"]
    fields = {
        "Service": f"{service['id']} ({service['kind']})",
        "State": service["state"],
        "Instances": "{available}/{instances} available, {updated} up to date".format_map(service),
        "Reason": service["reason"],
        "Deployment": service["deploymentId"],
        "Last failure": failure and f"{failure['taskId']} at {failure['at']}: {failure['message']}",
        "Versions": ", ".join(service["versions"][:VERSIONS_SHOWN]),
    }
    for label, value in fields.items():
        if value:
            typer.echo(f"{label + ':':<14}{escape(value)}")
    typer.echo()
    _print(INSTANCE_COLUMNS, service["members"], form, "no instances")


def _print(columns: tuple[Column, ...], rows: list[Json], form: str, if_empty: str) -> None:
    if rows or form in ("json", "name"):
        print_list(columns, rows, form, STYLES)
    else:
        typer.echo(if_empty)
