"""Writes /etc/hosts and /etc/resolv.conf for a container with its own network."""

import os
from collections.abc import Sequence
from ipaddress import ip_address

# The second file lists the upstream servers of systemd-resolved's stub resolver.
RESOLVERS = ("/etc/resolv.conf", "/run/systemd/resolve/resolv.conf")
LOCAL_HOSTS = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n"

Bind = tuple[str, str]  # The host path and the container path.


def write_files(
    directory: str,
    names: Sequence[tuple[str, str]],
    nameservers: Sequence[str],
) -> tuple[Bind, ...]:
    """Write the files and return their bind mounts. `names` holds (address, host name) pairs.

    Raises: OSError.
    """
    hosts = LOCAL_HOSTS + "".join(f"{address} {name}\n" for address, name in names)
    contents = {"hosts": hosts, "resolv.conf": find_resolvers(nameservers)}
    for name, content in contents.items():
        rewrite(f"{directory}/{name}", content.encode())
    return tuple((f"{directory}/{name}", f"/etc/{name}") for name in contents)


def rewrite(path: str, content: bytes) -> None:
    """Write a world-readable file in place, so that its mounts follow. Raises: OSError."""
    with open(os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644), "r+b") as file:
        os.fchmod(file.fileno(), 0o644)
        if file.read() != content:
            file.seek(0)
            file.write(content)
            file.truncate()


def find_resolvers(nameservers: Sequence[str], paths: Sequence[str] = RESOLVERS) -> str:
    """Return a resolv.conf with `nameservers`, or else with the host's servers.

    The host's loopback servers are left out, because a container cannot reach them.
    """
    found = ""
    for path in paths:
        try:
            with open(path, encoding="utf-8", errors="replace") as file:
                lines = file.read().splitlines()
        except OSError:
            continue
        others = [line for line in lines if line.split()[:1] in (["search"], ["options"])]
        servers = [line for line in lines if _is_reachable(line)]
        if nameservers:
            servers = [f"nameserver {server}" for server in nameservers]
        found = "".join(f"{line}\n" for line in (*servers, *others))
        if servers:
            break
    return found


def _is_reachable(line: str) -> bool:
    words = line.split()
    if len(words) < 2 or words[0] != "nameserver":
        return False
    try:
        return not ip_address(words[1].partition("%")[0]).is_loopback
    except ValueError:
        return False
