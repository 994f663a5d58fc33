"""Assign service ports, at which load balancers offer an app."""

from collections.abc import Collection, Iterator
from itertools import chain

from msgspec.structs import replace

from schedulers.services.catalog import Catalog
from schedulers.services.change import Change
from schedulers.services.claims import port_claim
from schedulers.services.definitions.app import App
from schedulers.services.errors import Invalid

FIRST, LAST = 10_000, 20_000  # Marathon's default range


class ServicePorts:
    """Assigns the ports of the apps in one change."""

    def __init__(self, catalog: Catalog, change: Change) -> None:
        self._catalog, self._change = catalog, change
        self.warnings: list[str] = []
        self._owners: dict[int, str] = {}  # within the change
        for app_id, each in change.services.items():
            for port in each.service_ports if isinstance(each, App) else ():
                self._owners.setdefault(port, app_id)
        self._free: Iterator[int] = (
            port for port in range(FIRST, LAST + 1) if not catalog.claims.owner(port_claim(port))
        )

    def assign(self, app: App) -> App:
        """Replace each service port 0 with its earlier value or a free port. Raises: Invalid."""
        field = "/container/portMappings" if app.port_mappings else "/portDefinitions"
        stored = self._catalog.services.get(app.id)
        old = stored.app if stored else None
        earlier = dict(zip(_keys(old), old.service_ports, strict=True)) if old else {}
        if _has_host_ports(app):
            self._check_host_ports(app, earlier.values())
            return app
        ports = []
        for index, (key, given) in enumerate(zip(_keys(app), app.service_ports, strict=True)):
            is_new = given and given not in earlier.values()
            if is_new and (owner := self._other_owner(given, app.id)):
                raise Invalid(f"{field}({index})", self._refusal(given, owner, app))
            port = given or earlier.get(key, 0)
            if not given and (not port or port in self._owners):
                port = next((each for each in self._free if each not in self._owners), 0)
            if not port:
                reason = f"all service ports from {FIRST} to {LAST} are in use; choose another one"
                raise Invalid(f"{field}({index})", reason)
            self._owners.setdefault(port, app.id)
            ports.append(port)
        return _with_ports(app, ports)

    def _check_host_ports(self, app: App, earlier: Collection[int]) -> None:
        """Apps on different agents may share a host port, but only its owner is published."""
        for index, port in enumerate(app.service_ports):
            if not port or port in earlier or not (owner := self._other_owner(port, app.id)):
                continue
            stored = self._catalog.services.get(owner)
            other = self._change.services.get(owner, stored.app if stored else None)
            if not (isinstance(other, App) and _has_host_ports(other)):
                raise Invalid(f"/portDefinitions({index})", self._refusal(port, owner, app))
            taken = self._taken(port, owner, app)
            self.warnings.append(f"load balancers do not offer {app.id} at {port}: {taken}")

    def _refusal(self, port: int, owner: str, app: App) -> str:
        return f"{self._taken(port, owner, app)}; choose another port, or 0 for a free one"

    def _taken(self, port: int, owner: str, app: App) -> str:
        return self._catalog.claims.describe(port_claim(port), owner, self._catalog.roles.of(app))

    def _other_owner(self, port: int, app_id: str) -> str:
        stored = self._catalog.claims.claimants(port_claim(port))
        owners = chain(
            (each for each in stored if not self._releases(each, port)), [self._owners[port]]
        )
        return next((each for each in owners if each != app_id), "")

    def _releases(self, app_id: str, port: int) -> bool:
        if app_id not in self._change.services:
            return False
        new = self._change.services[app_id]
        return not isinstance(new, App) or port not in new.service_ports


def _has_host_ports(app: App) -> bool:
    return app.require_ports and not app.port_mappings


def _keys(app: App) -> list[str | int]:
    """Identify the ports across versions by their names, or else by their positions."""
    return [port.name or index for index, port in enumerate(app.port_entries)]


def _with_ports(app: App, ports: list[int]) -> App:
    if app.container is not None and app.port_mappings:
        pairs = zip(app.port_mappings, ports, strict=True)
        mappings = tuple(replace(each, service_port=port) for each, port in pairs)
        return replace(app, container=replace(app.container, port_mappings=mappings))
    if not app.port_definitions:
        return app
    defined = zip(app.port_definitions, ports, strict=True)
    return replace(app, port_definitions=tuple(replace(each, port=port) for each, port in defined))
