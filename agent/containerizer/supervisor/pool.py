"""Supervisors forked ahead of need: a launch then waits for no fork."""

import contextlib
import socket
import struct
from collections.abc import Sequence
from typing import NamedTuple

from agent.containerizer.cgroup_setup import apply_limits, create_cgroups, encode_cgroup_paths
from agent.containerizer.runtime_dir import LaunchSpec
from agent.containerizer.supervisor.child_setup import BEGIN, GO
from agent.containerizer.supervisor.supervisor import LauncherState
from agent.containerizer.supervisor.zygote import Zygote

IDLE_MAX = 3  # each is two processes that share some 2 MB of their own


class Idle(NamedTuple):
    """A supervisor that waits on the other end of `link` for its container.

    The process that will be its task waits on that of `orders`.
    """

    pid: int
    link: socket.socket
    orders: socket.socket

    def close(self) -> None:
        """Let go: who waits for nobody ends."""
        self.link.close()
        self.orders.close()


class LaunchRequest(NamedTuple):
    """What a supervisor is told: the order's directory, and descriptors."""

    directory: str
    spec: LaunchSpec
    claim: int
    agent: int  # the connection to it
    network: Sequence[int]  # a namespace for it, or nothing


class Pool:
    """Idle supervisors, all with namespaces or all without."""

    def __init__(self, is_namespaced: bool, known: LauncherState) -> None:
        """Make an empty pool; nothing is forked before `refill`."""
        self._is_namespaced = is_namespaced
        self._known = known
        self._idle: list[Idle] = []
        self._nursery: Zygote | None = None
        self._next: Zygote | None = None  # who trains to take its place
        self._is_trained = False

    @property
    def is_full(self) -> bool:
        return len(self._idle) >= IDLE_MAX

    def refill(self) -> None:
        """Fork one more. Raises OSError."""
        if self._is_namespaced and not self._is_trained and self._next is None:
            self._next = Zygote(self._known, trains=True)
        self._idle.append(self._fork())

    def assign(self, wanted: LaunchRequest) -> int:
        """Give a container to a supervisor; returns its pid.

        While its groups are made its task reads the order, and opens what that asks for; while
        their limits are written it enters them. Raises: OSError, StepError.
        """
        spec = wanted.spec
        if spec.has_namespaces != self._is_namespaced:
            self._is_namespaced = spec.has_namespaces
            self.clear()
        begin, is_limited = b"", False
        while True:
            is_fresh = not self._idle
            chosen = self._fork() if is_fresh else self._idle.pop(0)
            try:
                directory = wanted.directory.encode()
                _tell(chosen.orders, directory, wanted.network)
                begin = begin or BEGIN + encode_cgroup_paths(create_cgroups(spec)).encode()
                with contextlib.suppress(ConnectionError):  # it failed, and told its supervisor
                    _tell(chosen.orders, begin, ())
                if not is_limited:
                    apply_limits(spec)
                    is_limited = True
                _tell(chosen.link, directory, (wanted.claim, wanted.agent))  # before it is recorded
                with contextlib.suppress(ConnectionError):
                    _tell(chosen.orders, GO, ())
            except ConnectionError:  # somebody killed it while it was idle
                if is_fresh:
                    raise
            else:
                return chosen.pid
            finally:
                chosen.close()

    def clear(self) -> None:
        """End all that are idle, and the nursery."""
        for idle in self._idle:
            idle.close()
        self._idle.clear()
        for zygote in filter(None, (self._nursery, self._next)):
            zygote.close()
        self._nursery = self._next = None
        self._is_trained = False

    def forget(self, pid: int) -> None:
        """Drop an idle supervisor that somebody killed."""
        for idle in [idle for idle in self._idle if idle.pid == pid]:
            idle.close()
            self._idle.remove(idle)

    def _graduate(self) -> None:
        """Let who has trained take over; who was killed meanwhile is replaced."""
        if self._next is None:
            return
        try:
            self._is_trained = self._next.is_trained()
        except ConnectionError:
            self._next.close()
            self._next = None
        if self._is_trained:
            if self._nursery is not None:
                self._nursery.close()
            self._nursery, self._next = self._next, None

    def _fork(self) -> Idle:
        self._graduate()
        try:
            return self._fork_from(self._nursery or Zygote(self._known))
        except ConnectionError:  # somebody killed it; perhaps it had forked one that we do not know
            if self._nursery is not None:
                self._nursery.close()
            self._is_trained = False
            return self._fork_from(Zygote(self._known))

    def _fork_from(self, zygote: Zygote) -> Idle:
        """Fork one with links of its own: who has others sees that nobody wants it, and ends."""
        self._nursery = zygote
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        orders, heard = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs, heard:
            try:
                pid = zygote.fork(theirs, heard, is_namespaced=self._is_namespaced)
            except OSError:
                ours.close()
                orders.close()
                raise
        return Idle(pid, ours, orders)


def _tell(link: socket.socket, words: bytes, handles: Sequence[int]) -> None:
    rights = (socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack(f"{len(handles)}i", *handles))
    link.sendmsg([words], [rights] if handles else [])
