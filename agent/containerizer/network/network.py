"""The network of one agent's containers: who is in it is on disk, the kernel is made to match.

<work_dir>/network/subnet           the addresses that this agent gives
<work_dir>/network/<container>/     its membership, written before anything is made; its /etc/hosts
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
    """What a container wants of the network; limits are bits a second, 0: none.

    `shared`: a name for the network that it has together with others, or nothing.
    """

    hostname: str
    published: tuple[Publication, ...] = ()
    receive_bits_max: int = 0
    send_bits_max: int = 0
    shared: str = ""


@dataclass(frozen=True, slots=True)
class Joined:
    """A container's place: its namespace, which the caller closes, and files for its /etc."""

    namespace: int
    address: str
    files: tuple[Bind, ...]


class Network:
    """Gives containers an address each and takes it back; touches nothing before the first.

    All that speaks with the kernel runs in one thread: it enters namespaces, and its library
    leaks with each thread that uses it.
    """

    def __init__(
        self, directory: str, tree: str, subnet: str = "", nameservers: Sequence[str] = ()
    ) -> None:
        """Take a directory that may not exist yet; `tree` tells this agent's things from others'.

        `subnet` empty: a free one.
        """
        self._directory = directory
        self._tree = tree
        self._wanted = subnet
        self._nameservers = tuple(nameservers)
        self._members: dict[str, Membership] = {}
        self._namespaces: dict[str, int] = {}  # that several share, open until the last has left
        self._last = ""  # address given
        self._kernel: Kernel | None = None
        self._thread = ThreadPoolExecutor(1, "network")

    async def recover(self, containers: Mapping[str, int]) -> None:
        """Have the network of these containers as it was, and of no others.

        `containers` maps them to the pid of a process inside, 0 for those that do not run yet.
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
        """Return a namespace of its own for a container, connected as it wishes.

        Raises: OSError.
        """
        return await self._run(self._join, container, wish)

    async def leave(self, container: str) -> None:
        """Free what a container had; harmless when it had nothing."""
        if container in self._members:
            await self._run(self._leave, container)

    async def tend(self) -> None:
        """Mend for ever what others do to the network without meaning it."""
        while True:
            await asyncio.sleep(TEND_S)
            if self._kernel is not None:
                try:
                    await self._run(self._mend)
                except OSError as error:
                    log.error("the network of containers cannot be mended", reason=str(error))

    async def stop(self) -> None:
        """Let go; without members nothing is left of the network."""
        if self._kernel is not None:
            await self._run(self._close)
        self._thread.shutdown(wait=False)

    async def _run(self, work: Callable[..., R], *arguments: object) -> R:
        return await asyncio.get_running_loop().run_in_executor(self._thread, work, *arguments)

    # In the thread

    def _open(self, namespaces: dict[str, int] | None = None) -> Kernel:
        """Return the kernel's part, made at the first use to match who is in the network."""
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
            log.info("containers have a network", subnet=chosen)
        return self._kernel

    def _mend(self) -> None:
        if self._kernel is not None and not self._kernel.is_whole():
            self._kernel.match(self._members.values(), {})
            log.warning("somebody removed the rules of containers' networks; they are back")

    def _rebuild(self, pids: Mapping[str, int]) -> None:
        namespaces: dict[str, int] = {}
        try:
            for container, pid in pids.items():
                if pid:
                    with contextlib.suppress(OSError):  # it has just ended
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
        """Give an address, or the same again to who has one; durable before it is used."""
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
    """Return the record; None when there is none, or a power cut tore it: then nobody lives."""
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
    """Write a file that is there as a whole or not at all."""
    with open(f"{path}.tmp", "w", encoding="utf-8") as file:
        file.write(content)
    os.rename(f"{path}.tmp", path)


def _list(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except FileNotFoundError:
        return []
