"""The operator's rules for HTTP requests: blocked addresses, the proxy and trusted CAs."""

import ipaddress
from dataclasses import dataclass

import psutil

WRAPPED = ipaddress.IPv6Network("64:ff9b::/96")  # The NAT64 prefix, which embeds IPv4 addresses.

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


@dataclass(frozen=True, slots=True)
class HttpPolicy:
    """The blocked addresses, the redirect limit, the optional proxy and additional CAs.

    The blocklist applies to every direct connection, including those that `no_proxy` exempts from
    the proxy. It does not apply to proxied requests, because the proxy makes their connections.
    """

    blocked: tuple[Network, ...] = ()
    blocks_machine: bool = False  # Block all addresses that the host has at connect time.
    redirects_max: int = 10
    proxy: str = ""
    no_proxy: str = ""  # Comma-separated hosts, domains and networks, or "*".
    ca_files: tuple[str, ...] = ()  # PEM files that are trusted in addition to the host's CAs.

    def check(self, address: str) -> None:
        """Raise ValueError if the address is blocked."""
        found = ipaddress.ip_address(address.partition("%")[0])
        if isinstance(found, ipaddress.IPv6Address):
            if found.ipv4_mapped is not None:
                found = found.ipv4_mapped
            elif found in WRAPPED:
                found = ipaddress.IPv4Address(found.packed[-4:])
        if self.blocks_machine and str(found) in _list_addresses():
            raise ValueError(f"{address} is an address of this host, which fetch_blocked forbids")
        for network in self.blocked:
            if found.version == network.version and found in network:
                raise ValueError(f"{address} is in {network}, which fetch_blocked forbids")

    def uses_proxy(self, host: str, port: int) -> bool:
        """Return whether requests to a server go through the proxy."""
        entries = self.no_proxy.lower().replace(",", " ").split()
        return bool(self.proxy) and not any(_matches(each, host, port) for each in entries)


def _matches(entry: str, host: str, port: int) -> bool:
    """Return whether an entry of `no_proxy` covers a server."""
    if entry == "*":
        return True
    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry.strip("[]"), strict=False)
    except ValueError:
        domain = entry.removesuffix(f":{port}").strip("[]").lstrip("*").strip(".")
        return bool(domain) and f".{host.rstrip('.')}".endswith(f".{domain}")


def _list_addresses() -> set[str]:
    """Return the host's current addresses, which change as container networks are created."""
    found = (each for of_device in psutil.net_if_addrs().values() for each in of_device)
    return {each.address.partition("%")[0] for each in found}
