"""The agent's bridge, and the veth pair that connects each container's namespace to it."""

import os
import socket
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from ipaddress import IPv4Network
from typing import Any

from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkError

from agent.containerizer.linux.namespaces import CLONE_NEWNET, check, join_namespaces, libc
from agent.containerizer.network.container_interface import INSIDE, configure_interface
from agent.containerizer.network.endpoints import Endpoint, gateway_of, mac_address_of, name_device

ROOT = 0x10000  # The qdisc handle "1:".
BURST_BYTES_MIN = 32768
BURST_SHARE = 100  # The burst size is 1/100 of one second's traffic.
# Packets beyond the queue are dropped. TCP sends up to 64 KiB at once, and with room for fewer than
# four such segments it loses so many that it stays below the rate limit.
QUEUE_BYTES = 250_000
LATENCY_MS_MIN, LATENCY_MS_MAX = 20, 200
# In a private namespace no port conflicts with other tasks, so any user may bind any port and ping.
OPENED = {"ip_unprivileged_port_start": "0", "ping_group_range": "0 2147483647"}


class Devices:
    """Manages one agent's network devices. Use it from one thread, whose namespace it switches."""

    def __init__(self, bridge: str) -> None:
        """Open a netlink socket in the calling thread's network namespace.

        Raises: OSError.
        """
        self._bridge = bridge
        self._subnet: IPv4Network
        self._home = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self._route = IPRoute()
        self._index = 0

    def build(self, subnet: IPv4Network) -> None:
        """Create or repair the bridge and its address.

        Raises: OSError.
        """
        self._subnet = subnet
        gateway = gateway_of(subnet)
        with suppress(FileExistsError), _as_os_error():
            self._route.link(
                "add", ifname=self._bridge, kind="bridge", address=mac_address_of(gateway)
            )
        with _as_os_error():
            (self._index,) = self._route.link_lookup(ifname=self._bridge)
            addresses = self._route.get_addr(index=self._index, family=2)
            wanted = (gateway, subnet.prefixlen)
            found = {(each.get("address"), each["prefixlen"]) for each in addresses}
            for address, length in found - {wanted}:
                self._route.addr("del", index=self._index, address=address, prefixlen=length)
            if wanted not in found:
                self._route.addr("add", index=self._index, address=gateway, prefixlen=wanted[1])
            self._route.link("set", index=self._index, state="up")
        # Lets the host reach published ports through 127.0.0.1.
        write_setting(f"conf/{self._bridge}/route_localnet", "1")

    def connect(self, endpoint: Endpoint) -> int:
        """Create a network namespace that is connected to the bridge, and return its descriptor.

        Raises: OSError.
        """
        namespace = self._make_namespace()
        try:
            self.attach(endpoint, namespace)
        except BaseException:
            os.close(namespace)
            raise
        return namespace

    def attach(self, endpoint: Endpoint, namespace: int) -> None:
        """Connect a namespace with a new veth pair, replacing any device of the same name.

        Raises: OSError.
        """
        device = name_device(self._bridge, self._subnet, endpoint.address)
        try:
            self._create_veth(device, endpoint, namespace)
        except FileExistsError:  # Left by an interrupted attempt, or not yet freed by the kernel.
            self.remove(device)
            self._create_veth(device, endpoint, namespace)
        index = socket.if_nametoindex(device)
        with _as_os_error():
            # Hairpin mode lets a container connect to its own published ports.
            self._route.brport("set", index=index, mode=1)
            if endpoint.receive_bits_max:
                _limit(self._route, index, endpoint.receive_bits_max)
        with self._entered(namespace):
            configure_interface(endpoint.address, self._subnet)
            if endpoint.send_bits_max:
                with _as_os_error(), IPRoute() as route:
                    _limit(route, socket.if_nametoindex(INSIDE), endpoint.send_bits_max)

    def keep_only(self, wanted: Collection[str]) -> set[str]:
        """Return the `wanted` veth devices that are on the bridge, and remove the agent's others.

        Raises: OSError.
        """
        found = set()
        with _as_os_error():
            for link in self._route.get_links():
                device = str(link.get("ifname"))
                if device in wanted and link.get("master") == self._index:
                    found.add(device)
                elif device.startswith(f"{self._bridge}-"):
                    self.remove(device)
        return found

    def remove(self, device: str) -> None:
        """Remove a device if it exists.

        Raises: OSError.
        """
        with _as_os_error():
            for index in self._route.link_lookup(ifname=device):
                with suppress(NetlinkError):  # The kernel may be removing it with its namespace.
                    self._route.link("del", index=index)

    def networks(self) -> list[IPv4Network]:
        """Return the host's routed networks, except the default route and the agent's bridge.

        Raises: OSError.
        """
        with _as_os_error():
            own = self._route.link_lookup(ifname=self._bridge)
            return [
                IPv4Network((route.get("dst"), route["dst_len"]))
                for route in self._route.get_routes(family=2)
                if route.get("dst") and route.get("oif") not in own
            ]

    def close(self) -> None:
        self._route.close()
        os.close(self._home)

    def _make_namespace(self) -> int:
        check(int(libc.unshare(CLONE_NEWNET)), "unshare")
        try:
            for name, value in OPENED.items():
                write_setting(name, value)
            return os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        finally:
            self._return_home()

    @contextmanager
    def _entered(self, namespace: int) -> Iterator[None]:
        join_namespaces(namespace, CLONE_NEWNET)
        try:
            yield
        finally:
            self._return_home()

    def _return_home(self) -> None:
        join_namespaces(self._home, CLONE_NEWNET)

    def _create_veth(self, device: str, endpoint: Endpoint, namespace: int) -> None:
        inside = {
            "ifname": INSIDE,
            "net_ns_fd": namespace,
            "address": mac_address_of(endpoint.address),
        }
        with _as_os_error():
            self._route.link(
                "add", ifname=device, kind="veth", master=self._index, state="up", peer=inside
            )


def write_setting(name: str, value: str) -> None:
    """Set an IPv4 sysctl in the calling thread's network namespace.

    Raises: OSError.
    """
    handle = os.open(f"/proc/sys/net/ipv4/{name}", os.O_WRONLY | os.O_CLOEXEC)
    try:
        os.write(handle, value.encode())
    finally:
        os.close(handle)


def _limit(route: Any, index: int, bits_max: int) -> None:
    """Limit a device's egress rate with a token bucket filter."""
    rate = max(bits_max // 8, 1)
    burst = max(rate // BURST_SHARE, BURST_BYTES_MIN)
    latency_ms = min(max(QUEUE_BYTES * 1000 // rate, LATENCY_MS_MIN), LATENCY_MS_MAX)
    route.tc("replace", "tbf", index, ROOT, rate=rate, burst=burst, latency=f"{latency_ms}ms")


@contextmanager
def _as_os_error() -> Iterator[None]:
    """Convert NetlinkError to OSError."""
    try:
        yield
    except NetlinkError as error:
        raise OSError(error.code, f"{os.strerror(error.code)} ({error.args[-1]})") from None
