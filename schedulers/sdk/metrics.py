"""Serve the Prometheus metrics and the health of one replica."""

import asyncio
from collections.abc import Callable, Iterable, Iterator

from prometheus_client import CollectorRegistry, ProcessCollector

from observability.metrics import exporter
from observability.metrics import schedulers as families
from protocol.security.tls_config import TlsConfig
from protocol.security.tls_settings import TlsSettings
from schedulers.sdk.replica import Replica, S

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
                yield families.STORAGE_USED, (role,), room.by_role[role]
                if role:
                    yield families.STORAGE_LIMIT, (role,), room.limit_bytes(role)
            yield from samples(scheduler)

    registry = CollectorRegistry()
    families.SchedulerMetrics(registry, replica.framework.name, read)
    ProcessCollector(registry=registry)
    return registry


async def serve_metrics(
    host: str, port: int, tls: TlsSettings, samples: Sampler[S], replica: Replica[S]
) -> None:
    """Serve until cancelled, over HTTPS if `tls` has a certificate or demands one of clients.

    Raises: OSError, ConfigError.
    """

    security = TlsConfig(
        tls_ca=tls.tls_ca,
        http_tls_cert=tls.tls_cert,
        http_tls_key=tls.tls_key,
        http_tls_client_auth=tls.tls_client_auth,
    )
    routes = exporter.health_routes(lambda: "" if replica.is_connected else "no leading master")
    server = await exporter.serve(host, port, make_registry(replica, samples), routes, security)
    try:
        await asyncio.Event().wait()
    finally:
        await server.stop()
