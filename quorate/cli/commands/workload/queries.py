"""Ask all built-in schedulers for their workloads."""

import asyncio
import sys
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from protocol.messages.operator import FrameworkView, ListFrameworks
from protocol.model.scheduler_labels import ADDRESS_LABEL
from protocol.support.text import escape
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, list_all
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.discovery import find_endpoint
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError, Target
from quorate.schedulers.kinds import WORKLOAD_KINDS, Kind, kind_of
from schedulers.sdk.workloads import WORKLOADS_PATH, Workload, WorkloadList


class Located(NamedTuple):
    """A workload with its scheduler."""

    workload: Workload
    framework: FrameworkView
    client: SchedulerClient


class Listing(NamedTuple):
    """The workloads of the schedulers that responded, and the number that they left out."""

    rows: list[Located]
    omitted: int = 0


async def query_workloads(
    target: Target, kinds: Sequence[str], query: Mapping[str, Any]
) -> Listing:
    """Return the matching workloads of these kinds, or of all. Raises: CommandError, Unavailable.

    A scheduler that does not respond causes only a warning.
    """
    wanted = [WORKLOAD_KINDS[each] for each in kinds or WORKLOAD_KINDS]
    masters = await connect(target)
    try:
        parts = await asyncio.gather(
            *(
                _ask(target, masters, view, kind, {**query, "kind": list(kinds)})
                for view in await list_all(masters, ListFrameworks())
                if (kind := kind_of(view.name, view.labels)) and kind in wanted
            )
        )
    finally:
        await masters.close()
    rows = [row for part in parts for row in part.rows]
    order = {kind: index for index, kind in enumerate(WORKLOAD_KINDS)}
    rows.sort(key=lambda row: order.get(row.workload.kind, len(order)))
    return Listing(rows, sum(part.omitted for part in parts))


def read_workloads(client: SchedulerClient, query: Mapping[str, Any]) -> WorkloadList:
    """Return one scheduler's response. Raises: CommandError."""
    try:
        return msgspec.convert(client.get(WORKLOADS_PATH, query), WorkloadList)
    except msgspec.ValidationError as error:
        raise CommandError(f"its response is not valid: {error}") from None


async def _ask(
    target: Target,
    masters: OperatorClient,
    view: FrameworkView,
    kind: Kind,
    query: Mapping[str, Any],
) -> Listing:
    if view.state == "disconnected" or all(each.name != ADDRESS_LABEL for each in view.labels):
        return _warn(view, "it is not running; see `quorate doctor`")
    cluster = ",".join(target.masters), target.credentials, target.is_insecure
    # Without retries, a scheduler that has just failed does not hold up the others' rows.
    client = SchedulerClient(SchedulerTarget(kind.group, view.name, "", *cluster), deadline_s=0)
    try:
        client.use_endpoint(*await find_endpoint(masters, view, target))
        found = await asyncio.to_thread(read_workloads, client, query)
    except ApiError as error:
        if error.status == 403:  # The user may view none of the scheduler's roles.
            return Listing([])
        is_old = error.status == 404
        return _warn(view, "it is too old to list them; upgrade it" if is_old else str(error))
    except CommandError as error:
        return _warn(view, str(error))
    return Listing([Located(each, view, client) for each in found.workloads], found.omitted)


def _warn(view: FrameworkView, reason: str) -> Listing:
    text = f"the workloads of the scheduler {view.name} are missing: {reason}"
    sys.stderr.write(f"quorate: warning: {escape(text)}\n")
    return Listing([])
