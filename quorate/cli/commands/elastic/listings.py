"""The `quorate elastic` commands that show clusters."""

import json
from pathlib import Path

import typer

from protocol.parsing.text_files import expand_home
from protocol.resources import format_amount
from protocol.support.tables import Column
from protocol.support.text import escape
from quorate.cli.commands.elastic.changes import CLUSTERS, Json
from quorate.cli.commands.elastic.failures import explain_failure
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.lists import print_list
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError

STYLES = {
    "running": "green",
    **dict.fromkeys(("pending", "starting", "draining", "stopping", "removing"), "yellow"),
    **dict.fromkeys(("failing", "unreachable"), "red"),
}


def _cpus(item: Json) -> str:
    return f"{item['used']['cpus']:g}/{item['capacity']['cpus']:g}"


def _memory(item: Json) -> str:
    return "/".join(format_amount("mem", item[key]["mem"] << 20) for key in ("used", "capacity"))


def _waiting(cluster: Json) -> str:
    return str(sum(each["count"] for each in cluster["pending"]))


USAGE_COLUMNS = (
    Column("CPUS", lambda item, _: _cpus(item), is_number=True),
    Column("MEMORY", lambda item, _: _memory(item), is_number=True),
)
CLUSTER_COLUMNS = (
    Column("CLUSTER", lambda cluster, _: cluster["name"]),
    Column("KIND", lambda cluster, _: cluster["kind"]),
    Column("STATE", lambda cluster, _: cluster["state"]),
    Column("NODES", lambda cluster, _: str(len(cluster["nodes"])), is_number=True),
    *USAGE_COLUMNS,
    Column("WAITING", lambda cluster, _: _waiting(cluster), is_number=True),
    Column("ADDRESS", lambda each, _: next(iter(each["addresses"].values()), "-"), shrinks=True),
)
NODE_COLUMNS = (
    Column("NODE", lambda node, _: node["name"]),
    Column("PROFILE", lambda node, _: node["profile"]),
    Column("STATE", lambda node, _: node["state"]),
    Column("HOST", lambda node, _: node["hostname"] or "-", shrinks=True),
    *USAGE_COLUMNS,
    Column("RUNNING", lambda node, _: str(node["containers"]), is_number=True),
    Column("PROTECTED", lambda node, _: str(node["masters"] + node["critical"]), is_number=True),
    Column("MESSAGE", lambda node, _: node["message"] or "-", shrinks=True),
)


def list_clusters(scheduler: SchedulerTarget, output: str) -> None:
    """Print all clusters."""
    print_list(CLUSTER_COLUMNS, SchedulerClient(scheduler).get(CLUSTERS), output, STYLES)


def show_status(scheduler: SchedulerTarget, name: str, output: str) -> None:
    """Print one cluster with its nodes."""
    client = SchedulerClient(scheduler)
    cluster = client.get(f"{CLUSTERS}/{name}")
    if output == "json":
        typer.echo(json.dumps(cluster, indent=2))
        return
    lines = [
        ("Cluster", f"{cluster['name']} ({cluster['kind']}, role {cluster['role']})"),
        ("State", cluster["state"]),
        *(("Address", f"{url} ({title})") for title, url in cluster["addresses"].items()),
        ("Head", cluster["head"] and _describe_task(cluster["head"])),
        *(("Service", f"{each['name']}: {_describe_task(each)}") for each in cluster["services"]),
        ("In use", f"{_cpus(cluster)} CPUs, {_memory(cluster)}"),
        ("Waiting", _waiting(cluster)),
        *(("Problem", each) for each in cluster["problems"]),
        ("Failure", cluster["failure"] and explain_failure(client.target, cluster["failure"])),
    ]
    for title, text in lines:
        if text:
            typer.echo(f"{title + ':':<9}{escape(text)}")
    if cluster["nodes"]:
        typer.echo()
        print_list(NODE_COLUMNS, cluster["nodes"], output, STYLES)


def _describe_task(task: Json) -> str:
    return str(task["message"] or f"task {task['taskId']} on {task['host']}")


def show_address(scheduler: SchedulerTarget, name: str) -> None:
    """Print the address for clients. Raises: CommandError if the cluster has none yet."""
    cluster = SchedulerClient(scheduler).get(f"{CLUSTERS}/{name}")
    if not cluster["addresses"]:
        raise CommandError(f"{name} is {cluster['state']}; see `quorate elastic status {name}`")
    typer.echo(escape(next(iter(cluster["addresses"].values()))))


def write_client_files(scheduler: SchedulerTarget, name: str, directory: str) -> None:
    """Write the files into a directory, and print their paths. Raises: CommandError, OSError."""
    files = SchedulerClient(scheduler).get(f"{CLUSTERS}/{name}/files")
    if not files:
        raise CommandError(f"the clients of {name} need no configuration files")
    folder = Path(expand_home(directory))
    folder.mkdir(parents=True, exist_ok=True)
    for file, text in files.items():
        path = folder / Path(file).name  # The scheduler does not choose the directory.
        path.write_text(text, encoding="utf-8")
        typer.echo(escape(str(path)))
