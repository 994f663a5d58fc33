"""The address of an agent's metrics listener, as an entry in its registration's `isolation` list.

The masters log that list in every log version, so each of them can serve service discovery.
"""

from collections.abc import Iterable

METRICS = "metrics:"
ALL_INTERFACES = ("", "0.0.0.0", "[::]")  # noqa: S104 - compared, not bound


def metrics_entry(listener: str, *, has_tls: bool) -> str:
    """Return the entry for a listener at `host:port`."""
    return f"{METRICS}{'https' if has_tls else 'http'}://{listener}"


def find_metrics_endpoint(isolation: Iterable[str], agent_address: str) -> tuple[str, str] | None:
    """Return the scheme and the address of the agent's metrics listener, if it has one."""
    return find_endpoint(METRICS, isolation, agent_address)


def find_endpoint(
    prefix: str, isolation: Iterable[str], agent_address: str
) -> tuple[str, str] | None:
    """Return the scheme and the address in the entry with this prefix, if there is one.

    A listener on all interfaces is reached at the host that the agent advertises.
    """
    for entry in isolation:
        if entry.startswith(prefix):
            scheme, _, address = entry.removeprefix(prefix).partition("://")
            host, _, port = address.rpartition(":")
            if host in ALL_INTERFACES:
                host = agent_address.rpartition(":")[0]
            if scheme in ("http", "https") and host and port.isdecimal():
                return scheme, f"{host}:{port}"
    return None
