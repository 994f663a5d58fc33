"""The addresses of available instances, for service discovery."""

import asyncio
from dataclasses import dataclass

from schedulers.sdk import Instance, Instances
from schedulers.services.catalog import Catalog
from schedulers.services.claims import name_claim, port_claim
from schedulers.services.planning import translate


@dataclass(frozen=True, slots=True)
class Backend:
    """An instance that is running, healthy and ready, and is not being stopped."""

    instance: str  # Such as `/shop/web.0`. Another launch may reuse the name.
    task_id: str
    hostname: str
    address: str  # An IP address or a host name.
    port: int  # The host port.


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One port of an app or a pod. It is listed even while it has no backend."""

    service_id: str
    index: int
    name: str  # Empty if the port has no name.
    protocol: str  # tcp, udp or udp,tcp
    service_port: int  # 0 if there is none, as for a pod, or if another app owns it.
    labels: dict[str, str]  # The service's labels, overridden by the port's.
    backends: tuple[Backend, ...]
    has_dns_name: bool = True  # False if another workload owns the name.
    conflicts: tuple[str, ...] = ()  # Why its service port or its name is not published.


class Endpoints:
    """A cache that is rebuilt only for the services that changed. `revision` counts the changes."""

    def __init__(self, catalog: Catalog, instances: Instances) -> None:
        self.revision = 0  # It starts again with each term as leader.
        self._catalog, self._instances = catalog, instances
        self._cache: dict[str, tuple[Endpoint, ...]] = {}
        self._changed = asyncio.Event()

    def all(self) -> list[Endpoint]:
        """Return the endpoints of all services, ordered by service id and port index."""
        return [each for name in sorted(self._catalog.services) for each in self.of(name)]

    def of(self, service_id: str) -> tuple[Endpoint, ...]:
        """Return the endpoints of one service, or none if it does not exist."""
        if service_id not in self._cache and service_id in self._catalog.services:
            self._cache[service_id] = self._build(service_id)
        return self._cache.get(service_id, ())

    async def changed(self, revision: int) -> int:
        """Wait until the revision differs from `revision`, and return the new one."""
        while self.revision == revision:
            await self._changed.wait()
        return self.revision

    def invalidate(self, service_id: str) -> None:
        """Note that a service's endpoints may have changed."""
        self._cache.pop(service_id, None)
        self.revision += 1
        self._changed.set()  # This wakes the current waiters, although it is cleared at once.
        self._changed.clear()

    def instance_changed(self, before: Instance | None, after: Instance | None) -> None:
        """Invalidate the service of an instance that became available or ceased to be."""
        was, now = (each is not None and each.is_available for each in (before, after))
        if was != now and (instance := after or before):
            self.invalidate(instance.group)

    def _build(self, service_id: str) -> tuple[Endpoint, ...]:
        definition = self._catalog.services[service_id].definition
        blueprint = translate(definition, self._catalog.roles.implicit)
        group = sorted(self._instances.in_group(service_id), key=lambda each: each.name)
        launches = [(each.name, each.launch) for each in group if each.is_available and each.launch]
        names = {port.name for port in blueprint.spec.ports}
        claims = self._catalog.claims
        name_conflict = claims.conflict(name_claim(service_id), service_id)
        endpoints = []
        for index, port in enumerate(blueprint.ports):
            backends = tuple(
                Backend(name, launch.task_ids[0], launch.hostname, launch.address, number)
                for name, launch in launches
                if (
                    number := _host_port(
                        launch.ports, blueprint.spec.ports[index].name, index, names
                    )
                )
            )
            port_conflict = claims.conflict(port_claim(port.service_port), service_id)
            endpoints.append(
                Endpoint(
                    service_id,
                    index,
                    port.name,
                    port.protocol,
                    0 if port_conflict else port.service_port,
                    definition.labels | port.labels,
                    backends,
                    not name_conflict,
                    tuple(filter(None, (port_conflict, name_conflict))),
                )
            )
        return tuple(endpoints)


def _host_port(ports: dict[str, int], name: str, index: int, names: set[str]) -> int:
    """Return a launch's port by name, or by position if an update renamed it. 0: it has none."""
    if name in ports:
        return ports[name]
    earlier = list(ports)[index : index + 1]
    return ports[earlier[0]] if earlier and earlier[0] not in names else 0
