"""The kernel state of one agent's network: bridge, veth pairs and nftables rules."""

import errno
import os
from collections.abc import Collection, Iterable
from ipaddress import IPv4Network

from agent.containerizer.network.bridge_veth import Devices
from agent.containerizer.network.conntrack import flush_conntrack
from agent.containerizer.network.endpoints import (
    BRIDGE_PREFIX,
    Endpoint,
    choose_subnet,
    name_device,
)
from agent.containerizer.network.host import begin_forwarding, end_forwarding, host_network_lock
from agent.containerizer.network.nftables import Rules

POOL = IPv4Network("10.213.0.0/16")  # Agents without a configured subnet choose from this pool.
POOL_PREFIX = 22  # 1,021 containers for each of 64 agents on one host.


class KernelNetwork:
    """Reconciles the kernel's state with the desired endpoints. Use it from a single thread."""

    def __init__(self, tree: str, wanted: str, kept: str, *, must_keep: bool) -> None:
        """Create the bridge. `tree` is the agent's unique name, used in device and table names.

        The subnet is `wanted`, else the previous subnet `kept`, else a free one. `must_keep` forces
        the previous subnet.

        Raises: OSError.
        """
        # A veth name, with its suffix, may have 15 characters.
        bridge = f"{BRIDGE_PREFIX}{tree[:7]}"
        self._devices = Devices(bridge)
        try:
            with host_network_lock():
                taken = self._devices.networks()
                self.subnet = _select_subnet(wanted, kept, taken, must_keep=must_keep)
                self._devices.build(self.subnet)
                self._routes_for_us = begin_forwarding()
            self._bridge = bridge
            self._rules = Rules(f"quorate-{tree}", bridge, self.subnet)
        except BaseException:
            self._devices.close()
            raise

    def match(self, endpoints: Iterable[Endpoint], namespaces: dict[str, int]) -> None:
        """Make the rules and veth pairs match exactly these endpoints.

        A missing veth pair is recreated if the container's namespace is in `namespaces`.

        Raises: OSError.
        """
        endpoints = tuple(endpoints)
        self._rules.build(endpoints)
        wanted = {name_device(self._bridge, self.subnet, each.address) for each in endpoints}
        found = self._devices.keep_only(wanted)
        for endpoint in endpoints:
            device = name_device(self._bridge, self.subnet, endpoint.address)
            namespace = namespaces.get(endpoint.container)
            if device not in found and namespace is not None:
                self._devices.attach(endpoint, namespace)
                found.add(device)  # Containers that share the namespace share the device.

    def check_rules(self) -> bool:
        """Repair IP forwarding and return whether the agent's nftables table still exists.

        A firewall that starts or reloads may flush all rules.

        Raises: OSError.
        """
        self._routes_for_us = begin_forwarding(is_ours=self._routes_for_us)
        return self._rules.exists()

    def connect(self, endpoint: Endpoint) -> int:
        """Create a namespace with the endpoint's address and ports, and return its descriptor.

        Raises: OSError.
        """
        namespace = self._devices.connect(endpoint)
        try:
            self.publish(endpoint)
        except BaseException:
            os.close(namespace)
            raise
        return namespace

    def publish(self, endpoint: Endpoint) -> None:
        """Forward the ports of an endpoint whose namespace is already connected.

        Raises: OSError.
        """
        self._rules.publish(endpoint)
        flush_conntrack(endpoint.published)

    def disconnect(self, endpoint: Endpoint) -> None:
        """Stop forwarding an endpoint's ports. The kernel removes its veth with its namespace.

        Raises: OSError.
        """
        self._rules.withdraw(endpoint)
        flush_conntrack(endpoint.published)

    def remove(self) -> None:
        """Remove all of this agent's devices and rules.

        Raises: OSError.
        """
        self._rules.remove()
        with host_network_lock():
            self._devices.keep_only(())
            self._devices.remove(self._bridge)
            end_forwarding()

    def close(self) -> None:
        self._rules.close()
        self._devices.close()


def _select_subnet(
    wanted: str, kept: str, taken: Collection[IPv4Network], *, must_keep: bool
) -> IPv4Network:
    if must_keep and kept:
        return IPv4Network(kept)
    if wanted:
        subnet = IPv4Network(wanted)
        for other in taken:
            if subnet.overlaps(other):
                text = f"this host has a route to {other}, which overlaps {subnet}"
                raise OSError(errno.EADDRINUSE, text)
        return subnet
    if kept and not any(IPv4Network(kept).overlaps(other) for other in taken):
        return IPv4Network(kept)
    free = choose_subnet(POOL, POOL_PREFIX, taken)
    if free is None:
        text = f"no free subnet in {POOL}: set network_subnet"
        raise OSError(errno.EADDRNOTAVAIL, text)
    return free
