"""The `quorate stateful` commands that show sets and their members."""

import json

import typer

from protocol.support.tables import Column
from protocol.support.text import escape
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.lists import print_list
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.commands.service.paths import Json
from quorate.cli.commands.stateful.paths import SETS, set_path

STYLES = {
    **dict.fromkeys(("running", "ready"), "green"),
    **dict.fromkeys(("updating", "degraded", "starting", "waiting", "stopping"), "yellow"),
    **dict.fromkeys(("stalled", "unreachable"), "red"),
}


def _ports(member: Json) -> str:
    return ",".join(f"{name}={number}" for name, number in member["ports"].items()) or "-"


SET_COLUMNS = (
    Column("SET", lambda each, _: each["id"], shrinks=True),
    Column("STATE", lambda each, _: each["state"]),
    Column("READY", lambda each, _: f"{each['ready']}/{each['instances']}"),
    Column("QUORUM", lambda each, _: str(each["quorum"]), is_number=True),
    Column("UPDATED", lambda each, _: str(each["updated"]), is_number=True),
    Column("REASON", lambda each, _: each["reason"] or "-", shrinks=True),
)
MEMBER_COLUMNS = (
    Column("MEMBER", lambda each, _: each["name"]),
    Column("STATE", lambda each, _: each["state"]),
    Column("UPDATED", lambda each, _: "yes" if each["isUpdated"] else "no"),
    Column("AGENT", lambda each, _: each["hostname"] or "-", shrinks=True),
    Column("HOST", lambda each, _: each["host"] or "-", shrinks=True),
    Column("PORTS", lambda each, _: _ports(each), shrinks=True),
    Column("TASK", lambda each, _: ",".join(each["taskIds"]) or "-"),
)


def list_sets(scheduler: SchedulerTarget, form: str) -> None:
    """Print all sets. Raises: CommandError."""
    sets = SchedulerClient(scheduler).get(SETS)["sets"]
    if sets or form in ("json", "name"):
        print_list(SET_COLUMNS, sets, form, STYLES)
    else:
        typer.echo("no stateful sets; `quorate stateful apply FILE` adds one")


def show_status(scheduler: SchedulerTarget, name: str, form: str) -> None:
    """Print one set with its members. Raises: CommandError."""
    status = SchedulerClient(scheduler).get(set_path(name))
    if form == "json":
        typer.echo(json.dumps(status, indent=2))
        return
    counts = "{ready}/{instances} ready, {updated} up to date, quorum {quorum}"
    fields = {
        "Set": status["id"],
        "State": status["state"],
        "Members": counts.format_map(status),
        "Reason": status["reason"],
        "Commands": ", ".join(status["commands"]),
        "Last command": status["run"] and _describe_run(status["run"]),
    }
    for label, value in fields.items():
        if value:
            typer.echo(f"{label + ':':<14}{escape(value)}")
    if status["members"]:
        typer.echo()
        print_list(MEMBER_COLUMNS, status["members"], form, STYLES)


def _describe_run(run: Json) -> str:
    parts = [f"{run['command']} ({run['state']})", run["reason"]]
    parts += (
        f"{each['member']}: {each['message']} (task {each['taskId']})"
        for each in run["results"]
        if not each["isSuccess"]
    )
    parts.append(f"remaining: {', '.join(run['pending'])}" if run["pending"] else "")
    return "; ".join(filter(None, parts))
