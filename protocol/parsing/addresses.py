"""Parse network addresses of the form `host:port`."""

import re

from protocol.parsing.numbers import is_integer, show

PORT_MAX = 65_535
_NAME = re.compile(r"[^\s/\\,;@\[\]\"'=\x00-\x1f]{1,253}")


def parse_address(address: str, port_min: int = 1) -> tuple[str, int]:
    """Split `host:port` or `[ipv6]:port` into host and port.

    Raises: ValueError if the address has another form.
    """
    host, _, port = address.rpartition(":")
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    if is_host(host) and is_integer(port) and port_min <= int(port) <= PORT_MAX:
        return host, int(port)
    hint = f" with a port from {port_min} to {PORT_MAX}" if host else ""
    if "://" in address:
        hint = " without a scheme or a path"
    elif address.count(":") > 1 and not is_host(host):
        hint = ", commas between addresses, and brackets around an IPv6 host"
    raise ValueError(f"{show(address)} is not an address; expected host:port{hint}")


def is_host(host: str) -> bool:
    """Return whether the text can be a host name or an IP address without brackets."""
    if ":" in host:
        import ipaddress  # Imported here because few command lines have an IPv6 address.

        try:
            ipaddress.IPv6Address(host)
        except ValueError:
            return False
    return _NAME.fullmatch(host) is not None


def split_addresses(text: str) -> tuple[str, ...]:
    """Split a list of addresses at commas and white space, without validating them."""
    return tuple(text.replace(",", " ").split())
