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
    Membership,
    Publication,
    choose_address,
    gateway_of,
)
from agent.containerizer.network.etc_files import Bind, write_files

if TYPE_CHECKING:
    from agent.containerizer.network.kernel import Kernel

MEMBER, SUBNET = "member.json", "subnet"
TEND_S = 10.0
R = TypeVar("R")

log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class Wish:
    """A container's network configuration. Rate limits are in bits per second, 0 for none.

    Containers with the same non-empty `shared` name share one network namespace.
    """

    hostname: str
    published: tuple[Publication, ...] = ()
    receive_bits_max: int = 0
    send_bits_max: int = 0
    shared: str = ""


@dataclass(frozen=True, slots=True)
class Joined:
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
        self._members: dict[str, Membership] = {}
        # Shared namespaces, open until their last container leaves.
        self._namespaces: dict[str, int] = {}
        self._last = ""  # The last allocated address.
        self._kernel: Kernel | None = None
        self._thread = ThreadPoolExecutor(1, "network")

    async def recover(self, containers: Mapping[str, int]) -> None:
        """Restore the endpoints of these containers and remove all others.

        `containers` maps each name to the pid of a process inside, or to 0 if it has not started.

        Raises: OSError.
        """
        for name in _list(self._directory):
            path = f"{self._directory}/{name}"
            member = _read_member(path)
            if member is not None and name in containers:
                self._members[name] = member
            elif os.path.isdir(path):
                shutil.rmtree(path, ignore_errors=True)
        bridge = f"{BRIDGE_PREFIX}{self._tree[:7]}"
        if self._members or bridge in (name for _, name in socket.if_nameindex()):
            await self._run(self._rebuild, {n: containers[n] for n in self._members})

    async def join(self, container: str, wish: Wish) -> Joined:
        """Connect a container to the network as `config` specifies, and return its namespace.

        Raises: OSError.
        """
        return await self._run(self._join, container, wish)

    async def leave(self, container: str) -> None:
        """Free a container's address and ports, if it has any."""
        if container in self._members:
            await self._run(self._leave, container)

    async def tend(self) -> None:
        """Periodically restore the rules if another program has flushed them."""
        while True:
            await asyncio.sleep(TEND_S)
            if self._kernel is not None:
                try:
                    await self._run(self._mend)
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

    def _open(self, namespaces: dict[str, int] | None = None) -> Kernel:
        """Return the kernel state. The first call creates it for the current endpoints."""
        if self._kernel is None:
            from agent.containerizer.network.kernel import Kernel

            os.makedirs(self._directory, 0o755, exist_ok=True)
            path = f"{self._directory}/{SUBNET}"
            kept = _read(path).strip()
            kernel = Kernel(self._tree, self._wanted, kept, must_keep=bool(self._members))
            chosen = str(kernel.subnet)
            try:
                if chosen != kept:
                    _write(path, f"{chosen}\n")
                kernel.match(self._members.values(), namespaces or {})
            except BaseException:
                kernel.close()
                raise
            self._kernel = kernel
            log.info("container network ready", subnet=chosen)
        return self._kernel

    def _mend(self) -> None:
        if self._kernel is not None and not self._kernel.is_whole():
            self._kernel.match(self._members.values(), {})
            log.warning("restored the container network's nftables rules, which were removed")

    def _rebuild(self, pids: Mapping[str, int]) -> None:
        namespaces: dict[str, int] = {}
        try:
            for container, pid in pids.items():
                if pid:
                    with contextlib.suppress(OSError):  # The container has just exited.
                        namespaces[container] = os.open(f"/proc/{pid}/ns/net", os.O_RDONLY)
            self._open(namespaces)
            for container, namespace in namespaces.items():
                self._keep(self._members[container].shared, namespace)
        finally:
            for namespace in namespaces.values():
                os.close(namespace)

    def _join(self, container: str, wish: Wish) -> Joined:
        kernel = self._open()
        member = self._admit(kernel.subnet, container, wish)
        directory = f"{self._directory}/{container}"
        names = (
            (member.address, wish.hostname),
            (gateway_of(kernel.subnet), socket.gethostname()),
        )
        files = write_files(directory, names, self._nameservers)
        if wish.shared in self._namespaces:
            kernel.publish(member)
            namespace = os.dup(self._namespaces[wish.shared])
        else:
            namespace = kernel.connect(member)
            self._keep(wish.shared, namespace)
        return Joined(namespace, member.address, files)

    def _keep(self, shared: str, namespace: int) -> None:
        if shared and shared not in self._namespaces:
            self._namespaces[shared] = os.dup(namespace)

    def _admit(self, subnet: IPv4Network, container: str, wish: Wish) -> Membership:
        """Allocate an address, or reuse the container's or its group's, and store the endpoint."""
        address = None
        for other in self._members.values():
            if other.container == container or (wish.shared and other.shared == wish.shared):
                address = other.address
        if address is None:
            taken = {member.address for member in self._members.values()}
            address = choose_address(subnet, taken, self._last)
        if address is None:
            raise OSError(errno.EADDRNOTAVAIL, f"all addresses of {subnet} are taken")
        limits = (wish.receive_bits_max, wish.send_bits_max)
        member = Membership(container, address, wish.published, *limits, wish.shared)
        directory = f"{self._directory}/{container}"
        os.makedirs(directory, 0o755, exist_ok=True)
        _write(f"{directory}/{MEMBER}", json.dumps(member._asdict()))
        self._members[container] = member
        self._last = address
        return member

    def _leave(self, container: str) -> None:
        member = self._members.get(container)
        if member is None:
            return
        self._open().disconnect(member)
        shutil.rmtree(f"{self._directory}/{container}", ignore_errors=True)
        del self._members[container]
        if all(other.shared != member.shared for other in self._members.values()):
            self._drop(member.shared)

    def _drop(self, shared: str) -> None:
        namespace = self._namespaces.pop(shared, None)
        if namespace is not None:
            os.close(namespace)

    def _close(self) -> None:
        assert self._kernel is not None
        for shared in tuple(self._namespaces):
            self._drop(shared)
        try:
            if not self._members:
                self._kernel.remove()
        finally:
            self._kernel.close()
            self._kernel = None


def _read_member(directory: str) -> Membership | None:
    """Read an endpoint. Return None if it is missing or torn by a power failure.

    No container survives a power failure, so a torn record is not needed.
    """
    try:
        fields = json.loads(_read(f"{directory}/{MEMBER}"))
    except ValueError:
        return None
    published = tuple(Publication(*each) for each in fields.pop("published"))
    return Membership(**fields, published=published)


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
