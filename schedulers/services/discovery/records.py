"""The discovery listing as its clients read it."""

import msgspec


class Backend(msgspec.Struct, frozen=True, rename="camel"):
    """An available instance."""

    task_id: str
    host: str  # An IP address or a host name.
    port: int


class Endpoint(msgspec.Struct, frozen=True, rename="camel"):
    """One port of a service."""

    service: str
    port_index: int
    port_name: str
    protocol: str  # tcp, udp, or both with a comma
    service_port: int  # 0: it has none.
    labels: dict[str, str]
    backends: tuple[Backend, ...]
    has_dns_name: bool = True  # False if another workload owns the name.
    conflicts: tuple[str, ...] = ()  # Why its service port or its name is not published.


class Listing(msgspec.Struct, frozen=True):
    """All endpoints. `index` changes whenever they do."""

    index: str
    endpoints: tuple[Endpoint, ...]
