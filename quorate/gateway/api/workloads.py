"""List the workloads of all built-in schedulers."""

import asyncio

import msgspec

from master.core.records import Framework
from quorate.gateway.api.frameworks import visible_frameworks
from quorate.gateway.api.schedulers import ask_scheduler
from quorate.gateway.call import Call, Json
from quorate.schedulers.kinds import WORKLOAD_KINDS, kind_of
from schedulers.sdk.http.errors import HttpError
from schedulers.sdk.workloads import WORKLOADS_PATH, WorkloadList


async def list_all_workloads(call: Call) -> Json:
    """Return a page of the present workloads, and a warning for each scheduler that has failed."""
    kind, matches = call.choice("kind", ("", *WORKLOAD_KINDS)), call.searcher()
    wanted = [WORKLOAD_KINDS[kind]] if kind else list(WORKLOAD_KINDS.values())
    path = f"{WORKLOADS_PATH}?kind={kind}" if kind else WORKLOADS_PATH
    frameworks = [
        each
        for each in visible_frameworks(call, call.gateway.mirror.state)
        if not each.is_removed and kind_of(each.name, each.labels) in wanted
    ]
    warnings: list[str] = []

    async def ask(framework: Framework) -> WorkloadList:
        try:
            return msgspec.convert(
                await ask_scheduler(call, framework.id, "GET", path), WorkloadList
            )
        except msgspec.ValidationError:
            reason = "its response is not valid"
        except HttpError as error:
            if error.status == 403:  # The user may view none of the scheduler's roles.
                return WorkloadList([])
            reason = "it is too old to list them" if error.status == 404 else str(error)
        warnings.append(f"the workloads of the scheduler {framework.name} are missing: {reason}")
        return WorkloadList([])

    parts = await asyncio.gather(*map(ask, frameworks))
    rows = [
        (each, framework.id)
        for framework, part in zip(frameworks, parts, strict=True)
        for each in part.workloads
        if any(map(matches, (each.name, each.alias, each.role)))
    ]
    order = {name: index for index, name in enumerate(WORKLOAD_KINDS)}
    rows.sort(key=lambda row: order.get(row[0].kind, len(order)))
    return {
        "workloads": call.page(
            rows, lambda row: msgspec.to_builtins(row[0]) | {"scheduler": row[1]}
        ),
        "omitted": sum(part.omitted for part in parts),
        "warnings": sorted(warnings),
    }
