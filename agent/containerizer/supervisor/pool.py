"""A pool of supervisors that are forked in advance, so that a launch does not wait for forks."""

import contextlib
import socket
from collections.abc import Sequence
from typing import NamedTuple

from agent.containerizer.cgroup_setup import apply_limits, create_cgroups, encode_cgroup_paths
from agent.containerizer.runtime_dir import LaunchSpec
from agent.containerizer.supervisor.control import CGROUPS, GO
from agent.containerizer.supervisor.supervisor import LauncherState
from agent.containerizer.supervisor.zygote import Zygote

IDLE_MAX = 3  # Each holds three processes (supervisor, init, child) and a prebuilt root.


class IdleSupervisor(NamedTuple):
    """A supervisor without a container, and the launcher's sockets to it and to its child."""

    pid: int
    supervisor: socket.socket
    child: socket.socket

    def close(self) -> None:
        """Close the sockets. The supervisor exits unless it has received a container."""
        self.supervisor.close()
        self.child.close()


class LaunchRequest(NamedTuple):
    """A container to launch, with the descriptors that its supervisor needs."""

    directory: str  # the runtime directory
    spec: LaunchSpec
    claim: int
    agent: int  # the connection on which the supervisor replies
    network: Sequence[int]  # one network namespace, or none


class Pool:
    """Idle supervisors. Either all of them use namespaces or none does."""

    def __init__(self, is_namespaced: bool, state: LauncherState) -> None:
        """Create an empty pool."""
        self._is_namespaced = is_namespaced
        self._state = state
        self._idle: list[IdleSupervisor] = []
        self._zygote: Zygote | None = None

    @property
    def is_full(self) -> bool:
        return len(self._idle) >= IDLE_MAX

    def refill(self) -> None:
        """Fork one more supervisor. Raises: OSError."""
        self._idle.append(self._fork())

    def assign(self, request: LaunchRequest) -> int:
        """Give a container to a supervisor and return the supervisor's pid.

        The launcher and the supervisor's child work in parallel. The child reads the spec and opens
        its mounts while the cgroups are created, and enters them while the limits are written.

        Raises: OSError, StepError.
        """
        spec = request.spec
        if spec.has_namespaces != self._is_namespaced:
            self._is_namespaced = spec.has_namespaces
            self.clear()
        directory = request.directory.encode()
        cgroups, is_limited = b"", False
        while True:
            is_fresh = not self._idle
            chosen = self._fork() if is_fresh else self._idle.pop(0)
            try:
                socket.send_fds(chosen.child, [directory], request.network)
                cgroups = cgroups or CGROUPS + encode_cgroup_paths(create_cgroups(spec)).encode()
                with contextlib.suppress(ConnectionError):  # The supervisor reports the failure.
                    chosen.child.send(cgroups)
                if not is_limited:
                    apply_limits(spec)
                    is_limited = True
                # The supervisor must hold the claim before its child writes pid.json.
                socket.send_fds(chosen.supervisor, [directory], [request.claim, request.agent])
                with contextlib.suppress(ConnectionError):
                    chosen.child.send(GO)
            except ConnectionError:  # The supervisor or its child was killed while idle.
                if is_fresh:
                    raise
            else:
                return chosen.pid
            finally:
                chosen.close()

    def clear(self) -> None:
        """Make the idle supervisors and the zygote exit."""
        for idle in self._idle:
            idle.close()
        self._idle.clear()
        self._close_zygote()

    def forget(self, pid: int) -> None:
        """Remove an idle supervisor that has exited."""
        for idle in [idle for idle in self._idle if idle.pid == pid]:
            idle.close()
            self._idle.remove(idle)

    def _close_zygote(self) -> None:
        if self._zygote is not None:
            self._zygote.close()
            self._zygote = None

    def _fork(self) -> IdleSupervisor:
        try:
            return self._fork_once()
        except ConnectionError:  # The zygote was killed.
            self._close_zygote()
            return self._fork_once()

    def _fork_once(self) -> IdleSupervisor:
        """Fork a supervisor with new sockets.

        A zygote can die between its fork and its reply. The sockets are then closed, so that the
        unknown supervisor exits and does not compete for the next container.
        """
        self._zygote = self._zygote or Zygote(self._state)
        supervisor, supervisor_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        child, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with supervisor_end, child_end:
            try:
                pid = self._zygote.fork(
                    supervisor_end, child_end, is_namespaced=self._is_namespaced
                )
            except OSError:
                supervisor.close()
                child.close()
                raise
        return IdleSupervisor(pid, supervisor, child)
