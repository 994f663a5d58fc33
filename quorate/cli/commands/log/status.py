"""Implementation of `quorate log status`, which shows each replica of the masters' log."""

import json
import sys

from protocol.messages.operator import MasterView
from protocol.support.tables import Column, print_table
from quorate.cli.client import (
    is_suspended,
    print_master_errors,
    query_all_masters,
    require_leader,
    run,
)
from quorate.cli.output.json_views import plain_master
from quorate.cli.output.tables import STYLES, role_of, size
from quorate.cli.target import Target


def show_status(target: Target, form: str) -> None:
    """Print one row per replica. Raises: CommandError if there is no leader."""
    views = run(query_all_masters(target))
    committed = max((view.committed for view in views), default=0)
    if form == "json":
        found = [plain_master(view) | plain_log(view, committed) for view in views]
        sys.stdout.write(json.dumps(found, indent=2) + "\n")
    else:
        print_table(_columns(committed), views, styles=STYLES)
        print_master_errors(views)
    require_leader(views)


def plain_log(view: MasterView, committed: int) -> dict[str, object]:
    """Return the JSON fields that describe a replica's log."""
    return {
        "last": view.last,
        "lag": _lag(view, committed) if view.is_reachable else None,
        "fsync_ns": view.fsync_ns,
        "used_bytes": view.used_bytes,
        "free_bytes": view.free_bytes,
        "snapshot_index": view.snapshot_index,
        "snapshot_bytes": view.snapshot_bytes,
    }


def _lag(view: MasterView, committed: int) -> int:
    """Return how many entries a replica lacks. For a suspended one, use the leader's figure."""
    return view.lag if is_suspended(view) else max(0, committed - view.applied)


def _columns(committed: int) -> tuple[Column, ...]:
    def number(view: MasterView, value: int) -> str:
        return str(value) if view.is_reachable else "-"

    def free(view: MasterView) -> str:
        return "0" if is_suspended(view) and not view.free_bytes else size(view.free_bytes)

    return (
        Column("MASTER", lambda v, _: v.address, shrinks=True),
        Column("ROLE", lambda v, _: role_of(v)),
        Column("TERM", lambda v, _: str(v.term or "-"), is_number=True),
        Column("LAST", lambda v, _: number(v, v.last), is_number=True),
        Column("LAG", lambda v, _: number(v, _lag(v, committed)), is_number=True),
        Column("SNAPSHOT", lambda v, _: number(v, v.snapshot_index), is_number=True),
        Column("FSYNC", lambda v, _: _milliseconds(v), is_number=True),
        Column("FILE", lambda v, _: size(v.used_bytes), is_number=True),
        Column("FREE", lambda v, _: free(v), is_number=True),
    )


def _milliseconds(view: MasterView) -> str:
    return f"{view.fsync_ns / 1e6:.1f}ms" if view.fsync_ns else "-"
