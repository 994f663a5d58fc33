"""The files by which a container with a network of its own knows names: hosts, resolv.conf."""

import os
from collections.abc import Sequence
from ipaddress import ip_address

RESOLVERS = ("/etc/resolv.conf", "/run/systemd/resolve/resolv.conf")  # the second: behind a stub

Bind = tuple[str, str]  # the file, and where the container sees it


def write_files(
    directory: str,
    names: Sequence[tuple[str, str]],
    nameservers: Sequence[str],
) -> tuple[Bind, ...]:
    """Write what a container is to find in /etc; `names` are pairs of address and name.

    Raises: OSError.
    """
    hosts = ["127.0.0.1 localhost", "::1 localhost ip6-localhost ip6-loopback"]
    hosts += [f"{address} {name}" for address, name in names]
    contents = {"hosts": "\n".join(hosts) + "\n", "resolv.conf": find_resolvers(nameservers)}
    for name, content in contents.items():
        with open(f"{directory}/{name}", "w", encoding="utf-8") as file:
            file.write(content)
            os.fchmod(file.fileno(), 0o644)
    return tuple((f"{directory}/{name}", f"/etc/{name}") for name in contents)


def find_resolvers(nameservers: Sequence[str], paths: Sequence[str] = RESOLVERS) -> str:
    """Return a resolv.conf with these servers, or else with the machine's that can be reached.

    Servers on a loopback address are the machine's alone.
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
