"""The kernel's part of one agent's network: its bridge, cables and rules; for one thread."""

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

POOL = IPv4Network("10.213.0.0/16")  # of which agents without a subnet of their own take parts
POOL_PREFIX = 22  # 1,021 containers on each of 64 agents of one machine


class Kernel:
    """Makes what is there match what is wanted, however much of it is there already."""

    def __init__(self, tree: str, wanted: str, kept: str, *, must_keep: bool) -> None:
        """Build the bridge; `tree` is what this agent's things are called after.

        The subnet is the wanted one, or the one kept from before, or a free one; with
        `must_keep` the one from before in any case. Raises OSError.
        """
        bridge = f"{BRIDGE_PREFIX}{tree[:7]}"  # a cable's name has 15 characters in all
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
        """Have rules and cables for these members and no others.

        Who lost its cable gets one into its namespace, if that is given. Raises OSError.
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
                found.add(device)  # those who share it have it now

    def is_whole(self) -> bool:
        """Whether rules and routing are as they were; firewalls that start clear them away.

        Routing is mended at once. Raises OSError.
        """
        self._routes_for_us = begin_forwarding(is_ours=self._routes_for_us)
        return self._rules.exists()

    def connect(self, member: Membership) -> int:
        """Return a new namespace in which the member has its address and ports. Raises OSError."""
        namespace = self._links.connect(member)
        try:
            self.publish(member)
        except BaseException:
            os.close(namespace)
            raise
        return namespace

    def publish(self, member: Membership) -> None:
        """Pass on the ports of a member whose namespace is connected already. Raises OSError."""
        self._rules.publish(member)
        forget_connections(member.published)

    def disconnect(self, member: Membership) -> None:
        """Pass nothing on to a member any more; its cable goes with its last process.

        Raises: OSError.
        """
        self._rules.withdraw(member)
        forget_connections(member.published)

    def remove(self) -> None:
        """Leave nothing of this agent's network. Raises OSError."""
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
                text = f"this machine has a route to {other}, which is in the way of {subnet}"
                raise OSError(errno.EADDRINUSE, text)
        return subnet
    if kept and not any(IPv4Network(kept).overlaps(other) for other in taken):
        return IPv4Network(kept)
    free = choose_subnet(POOL, POOL_PREFIX, taken)
    if free is None:
        text = f"nothing is left of {POOL}: set network_subnet to a free one"
        raise OSError(errno.EADDRNOTAVAIL, text)
    return free
