"""Implementation of `quorate workload list`."""

import sys
from collections.abc import Sequence
from typing import Any

import msgspec

from protocol.support.tables import Column
from quorate.cli.client import run
from quorate.cli.commands.frameworks.lists import print_list
from quorate.cli.commands.workload.names import qualified_names
from quorate.cli.commands.workload.queries import query_workloads
from quorate.cli.target import MisuseError, Target
from quorate.schedulers.kinds import WORKLOAD_KINDS

STYLES = {
    **dict.fromkeys(("running", "succeeded", "finished"), "green"),
    **dict.fromkeys(("deploying", "updating", "starting", "pending", "queued"), "yellow"),
    **dict.fromkeys(("degraded", "stalled", "failed", "failing", "unreachable"), "red"),
}


def _name(row: dict[str, Any]) -> str:
    return f"{row['name']} ({row['alias']})" if row["kind"] == "batch" else str(row["name"])


COLUMNS = (
    Column("WORKLOAD", lambda row, _: _name(row)),
    Column("KIND", lambda row, _: row["kind"]),
    Column("ROLE", lambda row, _: row["role"]),
    Column("STATE", lambda row, _: row["state"]),
    Column("RUNNING", lambda row, _: f"{row['running']}/{row['wanted']}", is_number=True),
    Column("RESTARTS", lambda row, _: str(row["restarts"]), is_number=True),
    Column("REASON", lambda row, _: row["reason"], shrinks=True),
)
NAME_COLUMNS = (Column("WORKLOAD", lambda row, _: row["id"]),)
INTERNAL_KEYS = ("taskIds", "taskName")


def print_workloads(
    target: Target, kinds: Sequence[str], roles: Sequence[str], form: str, *, is_all: bool
) -> None:
    """Print the workloads of these kinds and roles, or of all. Raises: CommandError."""
    kinds, roles = _split(kinds), _split(roles)
    if unknown := [each for each in kinds if each not in WORKLOAD_KINDS]:
        raise MisuseError(f"--kind: {unknown[0]!r} is not one of {', '.join(WORKLOAD_KINDS)}")
    rows, omitted = run(query_workloads(target, kinds, {"role": roles, "all": str(is_all).lower()}))
    items = []
    for row, name in zip(rows, qualified_names(rows), strict=True):
        fields = msgspec.to_builtins(row.workload)
        shown = {key: value for key, value in fields.items() if key not in INTERNAL_KEYS}
        items.append({"id": name, **shown, "frameworkId": row.framework.framework_id})
    print_list(NAME_COLUMNS if form == "name" else COLUMNS, items, form, STYLES)
    if omitted:
        sys.stderr.write(
            f"quorate: {omitted} more are not shown; filter with --role, or use the kind's own "
            "list, such as `quorate batch list`\n"
        )


def _split(values: Sequence[str]) -> list[str]:
    return [each for value in values for each in value.split(",")]
