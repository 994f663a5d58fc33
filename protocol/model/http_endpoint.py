"""The address of an agent's HTTP gateway, as an entry in its registration's `isolation` list."""

from collections.abc import Iterable

from protocol.model.metrics_endpoint import find_endpoint

GATEWAY = "gateway:"


def gateway_entry(listener: str, *, has_tls: bool) -> str:
    """Return the entry for a gateway that listens at `host:port`."""
    return f"{GATEWAY}{'https' if has_tls else 'http'}://{listener}"


def find_http_endpoint(isolation: Iterable[str], agent_address: str) -> tuple[str, str]:
    """Return the scheme and the address at which Mesos clients reach an agent.

    Mesos messages need an address, so an agent without a gateway is listed with its native one.
    """
    return find_endpoint(GATEWAY, isolation, agent_address) or ("http", agent_address)
