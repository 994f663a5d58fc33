"""The kernel state of one agent's network: bridge, veth pairs and nftables rules."""

import errno
import os
from collections.abc import Collection, Iterable
from ipaddress import IPv4Network

from agent.containerizer.network.bridge_veth import Links
from agent.containerizer.network.conntrack import forget_connections
from agent.containerizer.network.endpoints import (
    BRIDGE_PREFIX,
    Membership,
    choose_subnet,
    name_device,
)
from agent.containerizer.network.host import begin_forwarding, end_forwarding, one_at_a_time
from agent.containerizer.network.nftables import Rules

POOL = IPv4Network("10.213.0.0/16")  # Agents without a configured subnet choose from this pool.
POOL_PREFIX = 22  # 1,021 containers for each of 64 agents on one host.


class Kernel:
    """Reconciles the kernel's state with the desired endpoints. Use it from a single thread."""

    def __init__(self, tree: str, wanted: str, kept: str, *, must_keep: bool) -> None:
        """Create the bridge. `tree` is the agent's unique name, used in device and table names.

        The subnet is `wanted`, else the previous subnet `kept`, else a free one. `must_keep` forces
        the previous subnet.

        Raises: OSError.
        """
        # A veth name, with its suffix, may have 15 characters.
        bridge = f"{BRIDGE_PREFIX}{tree[:7]}"
        self._links = Links(bridge)
        try:
            with one_at_a_time():
                taken = self._links.networks()
                self.subnet = _settle_subnet(wanted, kept, taken, must_keep=must_keep)
                self._links.build(self.subnet)
                self._routes_for_us = begin_forwarding()
            self._bridge = bridge
            self._rules = Rules(f"quorate-{tree}", bridge, self.subnet)
        except BaseException:
            self._links.close()
            raise

    def match(self, members: Iterable[Membership], namespaces: dict[str, int]) -> None:
        """Make the rules and veth pairs match exactly these endpoints.

        A missing veth pair is recreated if the container's namespace is in `namespaces`.

        Raises: OSError.
        """
        members = tuple(members)
        self._rules.build(members)
        wanted = {name_device(self._bridge, self.subnet, each.address) for each in members}
        found = self._links.keep_only(wanted)
        for member in members:
            device = name_device(self._bridge, self.subnet, member.address)
            namespace = namespaces.get(member.container)
            if device not in found and namespace is not None:
                self._links.attach(member, namespace)
                found.add(device)  # Containers that share the namespace share the device.

    def is_whole(self) -> bool:
        """Repair IP forwarding and return whether the agent's nftables table still exists.

        A firewall that starts or reloads may flush all rules.

        Raises: OSError.
        """
        self._routes_for_us = begin_forwarding(is_ours=self._routes_for_us)
        return self._rules.exists()

    def connect(self, member: Membership) -> int:
        """Create a namespace with the endpoint's address and ports, and return its descriptor.

        Raises: OSError.
        """
        namespace = self._links.connect(member)
        try:
            self.publish(member)
        except BaseException:
            os.close(namespace)
            raise
        return namespace

    def publish(self, member: Membership) -> None:
        """Forward the ports of an endpoint whose namespace is already connected.

        Raises: OSError.
        """
        self._rules.publish(member)
        forget_connections(member.published)

    def disconnect(self, member: Membership) -> None:
        """Stop forwarding an endpoint's ports. The kernel removes its veth with its namespace.

        Raises: OSError.
        """
        self._rules.withdraw(member)
        forget_connections(member.published)

    def remove(self) -> None:
        """Remove all of this agent's devices and rules.

        Raises: OSError.
        """
        self._rules.remove()
        with one_at_a_time():
            self._links.keep_only(())
            self._links.remove(self._bridge)
            end_forwarding()

    def close(self) -> None:
        self._rules.close()
        self._links.close()


def _settle_subnet(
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
