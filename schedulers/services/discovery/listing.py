"""`GET /v2/quorate/discovery`: the available instances of all services, with long polling."""

import asyncio
import contextlib

from schedulers.sdk.http import Request
from schedulers.services.api.permissions import Access
from schedulers.services.definitions.decoding import Json
from schedulers.services.endpoints import Endpoint
from schedulers.services.scheduler import ServicesScheduler
from schedulers.services.stateful.status import set_endpoints

WAIT_S = 5.0  # below the time after which clients take a silent leader for paused


async def list_endpoints(scheduler: ServicesScheduler, request: Request) -> Json:
    """List the endpoints. With `after`, first wait until the index differs from that value."""
    endpoints = scheduler.endpoints

    def index() -> str:
        return f"{scheduler.term.framework.epoch}-{endpoints.revision}"

    if request.query_params.get("after") == index():
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(WAIT_S):
                await endpoints.changed(endpoints.revision)
    visible = [
        each
        for service in Access(scheduler, request).services()
        for each in endpoints.of(service.id)
    ]
    sets = scheduler.stateful
    for _, stateful in sorted(sets.records.items()):
        if request.state.caller.may("view", sets.role_of(stateful)):
            visible += set_endpoints(sets, stateful)
    return {"index": index(), "endpoints": list(map(_endpoint_json, visible))}


def _endpoint_json(endpoint: Endpoint) -> Json:
    return {
        "service": endpoint.service_id,
        "portIndex": endpoint.index,
        "portName": endpoint.name,
        "protocol": endpoint.protocol,
        "servicePort": endpoint.service_port,
        "labels": endpoint.labels,
        "hasDnsName": endpoint.has_dns_name,
        "conflicts": endpoint.conflicts,
        "backends": [
            {"taskId": each.task_id, "host": each.address, "port": each.port}
            for each in endpoint.backends
        ],
    }
