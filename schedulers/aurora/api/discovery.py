"""List the announced instances in the format that `quorate service discover` reads."""

import asyncio
import contextlib
from collections import defaultdict

from schedulers.aurora.api.access import visible_keys
from schedulers.aurora.api.views import Json
from schedulers.aurora.scheduler import AuroraScheduler
from schedulers.aurora.templates import port_numbers
from schedulers.sdk.http import Request

WAIT_S = 5.0  # below the time after which clients take a silent leader for paused


async def list_endpoints(scheduler: AuroraScheduler, request: Request) -> Json:
    """List the endpoints. With `after`, first wait until the index differs from that value."""

    def index() -> str:
        return f"{scheduler.term.framework.epoch}-{scheduler.revision}"

    if request.query_params.get("after") == index():
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(WAIT_S):
                await scheduler.revised.wait()
    keys = visible_keys(scheduler, request)
    return {"index": index(), "endpoints": [e for key in keys for e in _endpoints(scheduler, key)]}


def _endpoints(scheduler: AuroraScheduler, key: str) -> list[Json]:
    """Return one endpoint for each port name. The primary port comes first."""
    backends: dict[str, list[Json]] = defaultdict(list)
    for instance in scheduler.jobs.members(key).values():
        job, launch = scheduler.jobs.configs[instance.version], instance.launch
        if job.announce and launch and instance.is_available:
            for name, port in port_numbers(job, launch.ports).items():
                backends[name].append(
                    {"taskId": launch.task_ids[0], "host": launch.address, "port": port}
                )
    return [
        {
            "service": f"/{key}",
            "portIndex": position,
            "portName": name,
            "protocol": "tcp",
            "servicePort": 0,
            "labels": {},
            "backends": listed,
        }
        for position, (name, listed) in enumerate(backends.items())
    ]
