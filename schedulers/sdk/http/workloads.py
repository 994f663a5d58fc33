"""The route `GET /quorate/workloads`, for which each scheduler supplies only its rows."""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from msgspec.structs import replace
from starlette.requests import Request

from protocol.messages.operator import Permission
from schedulers.sdk.http.caller import Caller
from schedulers.sdk.http.routes import Route, S
from schedulers.sdk.workloads import TASKS_MAX, WORKLOADS_PATH, Workload, WorkloadList

# The leader describes the rows without a pause, so their number must not follow a queue's length.
ROWS_MAX = 1000
NAMED_ROWS_MAX = 20  # These rows also have their tasks.


class Entry(NamedTuple):
    """The part of a workload that the filters read. Only a listed entry is described.

    The argument of `describe` says whether the request has named the workload.
    """

    kind: str
    name: str
    role: str
    describe: Callable[[bool], Workload]
    alias: str = ""
    is_ended: bool = False


def workloads_route(list_entries: Callable[[S], Iterable[Entry]]) -> Route[S]:
    """Return the route. If there are too many entries, it lists the first that have not ended."""

    def list_workloads(scheduler: S, request: Request) -> WorkloadList:
        caller: Caller = request.state.caller
        query = request.query_params
        kinds, roles, name = query.getlist("kind"), query.getlist("role"), query.get("name")
        has_ended_ones = name is not None or query.get("all") == "true"
        found = [
            each
            for each in list_entries(scheduler)
            if (has_ended_ones or not each.is_ended)
            and (not kinds or each.kind in kinds)
            and (not roles or each.role in roles)
            and (name is None or (name and name in (each.name, each.alias)))
        ]
        used = sorted({each.role for each in found})
        caller.prepare(Permission("view", role) for role in used)
        visible = {role for role in used if caller.may("view", role)}
        found = sorted((each for each in found if each.role in visible), key=lambda e: e.is_ended)
        listed = found[: ROWS_MAX if name is None else NAMED_ROWS_MAX]
        rows = [_describe(each, is_named=name is not None) for each in listed]
        return WorkloadList(rows, len(found) - len(rows))

    return Route("GET", WORKLOADS_PATH, list_workloads, checks_access=True)


def _describe(entry: Entry, *, is_named: bool) -> Workload:
    row = entry.describe(is_named)
    task_ids = row.task_ids[:TASKS_MAX] if is_named else ()
    return replace(row, alias=entry.alias, is_ended=entry.is_ended, task_ids=task_ids)
