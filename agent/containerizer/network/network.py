"""One agent's container network. Endpoints are stored on disk, and the kernel is made to match.

<work_dir>/network/subnet           the agent's subnet <work_dir>/network/<container>/
member.json, written before any kernel change; /etc files
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import json
import os
import shutil
import socket
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from ipaddress import IPv4Network
from typing import TYPE_CHECKING, TypeVar

import structlog

from agent.containerizer.network.endpoints import (
    BRIDGE_PREFIX,
    Endpoint,
    PortMapping,
    choose_address,
    gateway_of,
)
from agent.containerizer.network.etc_files import Bind, find_resolvers, rewrite, write_files

if TYPE_CHECKING:
    from agent.containerizer.network.kernel import KernelNetwork

MEMBER, SUBNET = "member.json", "subnet"
REPAIR_INTERVAL_S = 10.0
R = TypeVar("R")

log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class NetworkConfig:
    """A container's network configuration. Rate limits are in bits per second, 0 for none.

    Containers with the same non-empty `shared` name share one network namespace.
    """

    hostname: str
    published: tuple[PortMapping, ...] = ()
    receive_bits_max: int = 0
    send_bits_max: int = 0
    shared: str = ""


@dataclass(frozen=True, slots=True)
class Attachment:
    """A container's namespace descriptor, which the caller closes, its address and /etc files."""

    namespace: int
    address: str
    files: tuple[Bind, ...]


class Network:
    """Allocates and frees container addresses. The host is not changed until the first `join`.

    All kernel calls run in one thread, because they switch namespaces and because pyroute2 leaks
    resources for each thread that uses it.
    """

    def __init__(
        self, directory: str, tree: str, subnet: str = "", nameservers: Sequence[str] = ()
    ) -> None:
        """`directory` need not exist yet. `tree` is the agent's unique name on this host.

        If `subnet` is empty, a free one is chosen.
        """
        self._directory = directory
        self._tree = tree
        self._wanted = subnet
        self._nameservers = tuple(nameservers)
        self._endpoints: dict[str, Endpoint] = {}
        # Shared namespaces, open until their last container leaves.
        self._namespaces: dict[str, int] = {}
        self._last = ""  # The last allocated address.
        self._kernel: KernelNetwork | None = None
        self._thread = ThreadPoolExecutor(1, "network")

    async def recover(self, containers: Mapping[str, int]) -> None:
        """Restore the endpoints of these containers and remove all others.

        `containers` maps each name to the pid of a process inside, or to 0 if it has not started.

        Raises: OSError.
        """
        for name in _list(self._directory):
            path = f"{self._directory}/{name}"
            endpoint = _read_endpoint(path)
            if endpoint is not None and name in containers:
                self._endpoints[name] = endpoint
            elif os.path.isdir(path):
                shutil.rmtree(path, ignore_errors=True)
        bridge = f"{BRIDGE_PREFIX}{self._tree[:7]}"
        if self._endpoints or bridge in (name for _, name in socket.if_nameindex()):
            await self._run(self._rebuild, {n: containers[n] for n in self._endpoints})

    async def join(self, container: str, config: NetworkConfig) -> Attachment:
        """Connect a container to the network as `config` specifies, and return its namespace.

        Raises: OSError.
        """
        return await self._run(self._join, container, config)

    async def leave(self, container: str) -> None:
        """Free a container's address and ports, if it has any."""
        if container in self._endpoints:
            await self._run(self._leave, container)

    async def repair_periodically(self) -> None:
        """Periodically restore rules that another program has flushed, and update resolv.conf."""
        while True:
            await asyncio.sleep(REPAIR_INTERVAL_S)
            if self._kernel is not None:
                try:
                    await self._run(self._repair)
                except OSError as error:
                    log.error("cannot repair the container network", reason=str(error))

    async def stop(self) -> None:
        """Close the network. If it has no endpoints, also remove its bridge and rules."""
        if self._kernel is not None:
            await self._run(self._close)
        self._thread.shutdown(wait=False)

    async def _run(self, work: Callable[..., R], *arguments: object) -> R:
        return await asyncio.get_running_loop().run_in_executor(self._thread, work, *arguments)

    # The methods below run in the network thread.

    def _open(self, namespaces: dict[str, int] | None = None) -> KernelNetwork:
        """Return the kernel state. The first call creates it for the current endpoints."""
        if self._kernel is None:
            from agent.containerizer.network.kernel import KernelNetwork

            os.makedirs(self._directory, 0o755, exist_ok=True)
            path = f"{self._directory}/{SUBNET}"
            kept = _read(path).strip()
            kernel = KernelNetwork(self._tree, self._wanted, kept, must_keep=bool(self._endpoints))
            chosen = str(kernel.subnet)
            try:
                if chosen != kept:
                    _write(path, f"{chosen}\n")
                kernel.match(self._endpoints.values(), namespaces or {})
            except BaseException:
                kernel.close()
                raise
            self._kernel = kernel
            log.info("container network ready", subnet=chosen)
        return self._kernel

    def _repair(self) -> None:
        if self._kernel is not None and not self._kernel.check_rules():
            self._kernel.match(self._endpoints.values(), {})
            log.warning("restored the container network's nftables rules, which were removed")
        resolvers = find_resolvers(self._nameservers).encode()
        for container in self._endpoints:
            rewrite(f"{self._directory}/{container}/resolv.conf", resolvers)

    def _rebuild(self, pids: Mapping[str, int]) -> None:
        namespaces: dict[str, int] = {}
        try:
            for container, pid in pids.items():
                if pid:
                    with contextlib.suppress(OSError):  # The container has just exited.
                        namespaces[container] = os.open(f"/proc/{pid}/ns/net", os.O_RDONLY)
            self._open(namespaces)
            for container, namespace in namespaces.items():
                self._keep(self._endpoints[container].shared, namespace)
        finally:
            for namespace in namespaces.values():
                os.close(namespace)

    def _join(self, container: str, config: NetworkConfig) -> Attachment:
        kernel = self._open()
        endpoint = self._admit(kernel.subnet, container, config)
        directory = f"{self._directory}/{container}"
        names = (
            (endpoint.address, config.hostname),
            (gateway_of(kernel.subnet), socket.gethostname()),
        )
        files = write_files(directory, names, self._nameservers)
        if config.shared in self._namespaces:
            kernel.publish(endpoint)
            namespace = os.dup(self._namespaces[config.shared])
        else:
            namespace = kernel.connect(endpoint)
            self._keep(config.shared, namespace)
        return Attachment(namespace, endpoint.address, files)

    def _keep(self, shared: str, namespace: int) -> None:
        if shared and shared not in self._namespaces:
            self._namespaces[shared] = os.dup(namespace)

    def _admit(self, subnet: IPv4Network, container: str, config: NetworkConfig) -> Endpoint:
        """Allocate an address, or reuse the container's or its group's, and store the endpoint."""
        address = None
        for other in self._endpoints.values():
            if other.container == container or (config.shared and other.shared == config.shared):
                address = other.address
        if address is None:
            taken = {endpoint.address for endpoint in self._endpoints.values()}
            address = choose_address(subnet, taken, self._last)
        if address is None:
            raise OSError(errno.EADDRNOTAVAIL, f"all addresses of {subnet} are taken")
        limits = (config.receive_bits_max, config.send_bits_max)
        endpoint = Endpoint(container, address, config.published, *limits, config.shared)
        directory = f"{self._directory}/{container}"
        os.makedirs(directory, 0o755, exist_ok=True)
        _write(f"{directory}/{MEMBER}", json.dumps(endpoint._asdict()))
        self._endpoints[container] = endpoint
        self._last = address
        return endpoint

    def _leave(self, container: str) -> None:
        endpoint = self._endpoints.get(container)
        if endpoint is None:
            return
        self._open().disconnect(endpoint)
        shutil.rmtree(f"{self._directory}/{container}", ignore_errors=True)
        del self._endpoints[container]
        if all(other.shared != endpoint.shared for other in self._endpoints.values()):
            self._drop(endpoint.shared)

    def _drop(self, shared: str) -> None:
        namespace = self._namespaces.pop(shared, None)
        if namespace is not None:
            os.close(namespace)

    def _close(self) -> None:
        assert self._kernel is not None
        for shared in tuple(self._namespaces):
            self._drop(shared)
        try:
            if not self._endpoints:
                self._kernel.remove()
        finally:
            self._kernel.close()
            self._kernel = None


def _read_endpoint(directory: str) -> Endpoint | None:
    """Read an endpoint. Return None if it is missing or torn by a power failure.

    No container survives a power failure, so a torn record is not needed.
    """
    try:
        fields = json.loads(_read(f"{directory}/{MEMBER}"))
    except ValueError:
        return None
    published = tuple(PortMapping(*each) for each in fields.pop("published"))
    return Endpoint(**fields, published=published)


def _read(path: str) -> str:
    try:
        with open(path, encoding="utf-8") as file:
            return file.read()
    except (FileNotFoundError, NotADirectoryError):
        return ""


def _write(path: str, content: str) -> None:
    """Write a file atomically."""
    with open(f"{path}.tmp", "w", encoding="utf-8") as file:
        file.write(content)
    os.rename(f"{path}.tmp", path)


def _list(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except FileNotFoundError:
        return []
