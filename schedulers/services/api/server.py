"""The handlers that describe the scheduler itself, and its event stream."""

import asyncio
from collections.abc import AsyncIterator

from starlette.responses import StreamingResponse

from schedulers.sdk.http import Request, Response
from schedulers.sdk.replica import ADDRESS_LABEL
from schedulers.services import service_ports
from schedulers.services.api.permissions import Access
from schedulers.services.definitions.decoding import Json
from schedulers.services.scheduler import ServicesScheduler

API_VERSION = "1.11.0"  # Clients choose the format of their definitions by Marathon's version.
KEEPALIVE_S = 15.0  # Proxies close connections that stay silent for longer.


def get_info(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return the scheduler's identity and settings."""
    framework, leader = scheduler.term.framework, _address(scheduler)
    host, _, port = leader.rpartition(":")
    return {
        "name": framework.name,
        "version": API_VERSION,
        "buildref": "quorate",
        "elected": True,
        "leader": leader,
        "frameworkId": scheduler.framework_id,
        "marathon_config": {
            "master": framework.masters,
            "framework_name": framework.name,
            "failover_timeout": int(framework.failover_timeout_s),
            "mesos_role": framework.roles[0],
            "hostname": host,
            "ha": True,
            "checkpoint": True,
            "local_port_min": service_ports.FIRST,
            "local_port_max": service_ports.LAST,
            "features": ["secrets", "gpu_resources"],
        },
        "zookeeper_config": {},
        "http_config": {"http_port": int(port or 0)},
    }


def get_leader(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return the leading replica's address."""
    return {"leader": _address(scheduler)}


def get_metrics(scheduler: ServicesScheduler, request: Request) -> Json:
    """Return Marathon's gauges of the numbers of services, tasks and deployments."""
    services, instances = scheduler.catalog.services.values(), scheduler.instances.values()
    started = [bool(each.launch.started_at) for each in instances if each.launch]
    gauges = {
        "apps.active": sum(each.app is not None for each in services),
        "pods.active": sum(each.pod is not None for each in services),
        "groups.active": len(scheduler.catalog.groups) - 1,
        "deployments.active": len(scheduler.deployments.running),
        "instances.running": started.count(True),
        "instances.staged": started.count(False),
    }
    values = {f"marathon.{name}.gauge": {"value": value} for name, value in gauges.items()}
    return {
        "version": "4.0.0",
        "gauges": values,
        "counters": {},
        "histograms": {},
        "meters": {},
        "timers": {},
    }


def list_plugins(scheduler: ServicesScheduler, request: Request) -> Json:
    """List the plugins, of which there are none."""
    return {"plugins": []}


def stream_events(scheduler: ServicesScheduler, request: Request) -> Response:
    """Send events until the client leaves or falls behind, or the replica steps down."""
    types = {
        name for each in request.query_params.getlist("event_type") for name in each.split(",")
    }
    scheduler.events.check_room()
    access = Access(scheduler, request)
    access.services()  # This fetches the verdicts for roles that the scheduler no longer has.

    async def frames() -> AsyncIterator[bytes]:
        address = request.client.host if request.client else ""
        with scheduler.events.subscribe(
            types, address, access.caller.is_known_to_have
        ) as subscriber:
            yield b":\n\n"  # a comment, which tells the client that it is subscribed
            while not subscriber.is_overrun:
                try:
                    async with asyncio.timeout(KEEPALIVE_S):
                        content = await subscriber.take()
                except TimeoutError:
                    content = b":\n\n"
                yield content

    return StreamingResponse(
        frames(), headers={"cache-control": "no-cache"}, media_type="text/event-stream"
    )


def _address(scheduler: ServicesScheduler) -> str:
    labels = scheduler.term.framework.labels
    return next((each.value for each in labels if each.name == ADDRESS_LABEL), "")
