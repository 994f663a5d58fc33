"""Serve the Prometheus metrics and the health of one replica."""

import asyncio
from collections.abc import Callable, Iterable, Iterator

from prometheus_client import CollectorRegistry, ProcessCollector

from observability.metrics import exporter
from observability.metrics import schedulers as families
from protocol.errors import QuorateError
from protocol.model.metrics_endpoint import find_metrics_endpoint, metrics_entry
from protocol.security.tls_config import TlsConfig
from protocol.security.tls_settings import TlsSettings
from protocol.support.library_logging import log
from protocol.transport.sockets import format_address
from schedulers.sdk.replica import Replica, S

CONNECTED_POLL_S, RETRY_S, PUBLISH_S = 0.25, 10.0, 3600.0

Sampler = Callable[[S], Iterable[families.Sample]]


def make_registry(replica: Replica[S], samples: Sampler[S]) -> CollectorRegistry:
    """Return the replica's metrics. `samples` reads those of its scheduler while it leads."""

    def read() -> Iterator[families.Sample]:
        yield families.IS_LEADER, (), replica.scheduler is not None
        for status, count in replica.response_counts.items():
            yield families.RESPONSES, (str(status),), count
        if (scheduler := replica.scheduler) is not None:
            yield families.STORAGE_FULL, (), scheduler.store.is_full
            room = scheduler.store.room
            yield families.STORAGE_CAPACITY, (), room.capacity_bytes
            for role in sorted({"", *replica.framework.roles, *scheduler.store.roles}):
                yield families.STORAGE_USED, (role,), room.use_of(role)
                if role:
                    yield families.STORAGE_LIMIT, (role,), room.limit_bytes(role)
            yield from samples(scheduler)

    registry = CollectorRegistry()
    families.SchedulerMetrics(registry, replica.framework.name, read)
    ProcessCollector(registry=registry)
    return registry


def metrics_security(tls: TlsSettings) -> TlsConfig:
    """Return the security of the metrics listener, given that of the HTTP API."""
    return TlsConfig(
        tls_ca=tls.tls_ca,
        http_tls_cert=tls.tls_cert,
        http_tls_key=tls.tls_key,
        http_tls_client_auth=tls.tls_client_auth,
    )


async def serve_metrics(
    host: str, port: int, tls: TlsSettings, samples: Sampler[S], replica: Replica[S]
) -> None:
    """Serve until cancelled, over HTTPS if `tls` has a certificate or demands one of clients.

    The masters list the address for Prometheus. Raises: OSError, ConfigError.
    """
    security = metrics_security(tls)
    routes = exporter.health_routes(lambda: "" if replica.is_connected else "no leading master")
    server = await exporter.serve(host, port, make_registry(replica, samples), routes, security)
    entry = metrics_entry(format_address(host, port), has_tls=security.has_metrics_tls)
    try:
        if endpoint := find_metrics_endpoint([entry], replica.address):
            await _keep_published(replica, "://".join(endpoint))
        await asyncio.Event().wait()
    finally:
        await server.stop()


async def _keep_published(replica: Replica[S], url: str) -> None:
    while True:
        delay_s = CONNECTED_POLL_S
        if replica.is_connected:
            try:
                await replica.publish_metrics(url)
                delay_s = PUBLISH_S
            except QuorateError as error:
                log.warning("cannot publish the metrics address; retrying", reason=str(error))
                delay_s = RETRY_S
        await asyncio.sleep(delay_s)
