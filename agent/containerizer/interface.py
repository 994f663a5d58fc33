"""The interface between the agent and a containerizer, with its argument and result types."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from agent.containerizer.exec_request import ExecRequest
from agent.containerizer.runtime_dir import DEFAULT_GRACE_S
from agent.usage.pressure import Memory
from protocol.errors import Broken, Unavailable
from protocol.messages.values import CONTAINER_USAGE_UNSET, ContainerUsage, Isolation

DEFAULT_ISOLATION = Isolation()  # The strictest isolation.


@dataclass(frozen=True, slots=True)
class MountedVolume:
    """A host directory that is mounted at `path`: in the sandbox, or if absolute in the image."""

    directory: str
    path: str
    is_read_only: bool = False


@dataclass(frozen=True, slots=True)
class ContainerSpec:
    """The command, resources and isolation of a container.

    - `container`: a name that is unique on the agent.
    - `sandbox`: an existing directory. It receives the files stdout and stderr.
    - `directory`: the runtime directory, which the containerizer creates.
    - `user`: empty for the agent's user. With `layers`, a name or id in the image.
    - `cpus_milli`, `memory_bytes`: the request. Amounts below the minimum are raised to it.
    - `cpus_limit_milli`, `memory_limit_bytes`: limits above the request. 0 limits to the request.
    - `pids_max`: 0 for no limit.
    - `is_revocable`: the container gets only the resources that others leave idle.
    - `network`: a network namespace, which the caller keeps open during the launch. With -1 the
      container uses the host's network and may listen on the ranges in `ports`.
    - `files`: pairs of a host file and its path in the container.
    - `layers`: the directories of the root file system, topmost first. Without layers the container
      gets a read-only view of the host's root.
    - `high_ids`: the user and group ids above 65535 that the container's user namespace maps.
    - `changes`: an existing directory for the overlay's writes or, without layers, for /tmp and
      /var/tmp. If it is empty, the layers are read-only and /tmp is a tmpfs.
    - `agent_host`: the IP address or name of the host. In the container, `hostname` resolves to it.
    - `huge_bytes`: huge-page memory, in addition to `memory_bytes`.
    - `output_bytes_max`: the number of newest bytes to keep of stdout and of stderr.
    - `working_directory`: created if it is missing. The default is the sandbox.
    - `hidden`: host paths that the container never sees, whatever its user and mounts are.
    - `grace_s`: the task's time to exit if the host shuts down without a kill from the agent.
    - `placed`: pairs of a file or folder of the task and the absolute path at which it is mounted
      read-only. The mount point is created in the container only.
    - `private`: a directory from `secret_storage.write_variables`. Its variables override those in
      `environment`, for the task and for `enter`.
    """

    container: str
    argv: tuple[str, ...]
    environment: tuple[tuple[str, str], ...]
    sandbox: str
    directory: str
    cpus_milli: int
    memory_bytes: int
    pids_max: int
    user: str
    hostname: str
    volumes: tuple[MountedVolume, ...] = ()
    cpus_limit_milli: int = 0
    memory_limit_bytes: int = 0
    is_revocable: bool = False
    network: int = -1
    ports: tuple[tuple[int, int], ...] = ()
    files: tuple[tuple[str, str], ...] = ()
    layers: tuple[str, ...] = ()
    high_ids: tuple[int, ...] = ()
    changes: str = ""
    isolation: Isolation = DEFAULT_ISOLATION
    huge_bytes: int = 0
    output_bytes_max: int = 0
    console: str = ""  # "terminal" or "input" makes `attach` possible.
    working_directory: str = ""
    groups: tuple[int, ...] = ()  # Supplementary group ids.
    hidden: tuple[str, ...] = ()
    agent_host: str = ""
    grace_s: float = DEFAULT_GRACE_S
    placed: tuple[tuple[str, str], ...] = ()
    private: str = ""


@dataclass(frozen=True, slots=True)
class Amounts:
    """A container's request and limits, as in `ContainerSpec`."""

    cpus_milli: int
    memory_bytes: int
    cpus_limit_milli: int = 0
    memory_limit_bytes: int = 0
    is_revocable: bool = False


@dataclass(frozen=True, slots=True)
class Started:
    """The task's main process. The start time tells it apart from a later one with the same pid."""

    pid: int
    start_ticks: int


@dataclass(frozen=True, slots=True)
class LaunchFailed:
    """The command never ran. `step` names the step that failed, and `text` gives the reason."""

    step: str
    text: str


@dataclass(frozen=True, slots=True)
class Exited:
    """The exit of a container. `exit_code` is valid if `signal` is 0.

    `was_lost` means that the exit status is unknown, because the supervisor died or the host
    rebooted. `was_interrupted` means that the host's init system stopped the container. `usage` is
    the final usage, if it is known.
    """

    exit_code: int
    signal: int
    cpu_ns: int
    memory_peak_bytes: int
    is_out_of_memory: bool
    message: str
    was_lost: bool = False
    usage: ContainerUsage = CONTAINER_USAGE_UNSET
    was_interrupted: bool = False


class ExecHandle(Protocol):
    """An exec or attach session in a running container.

    The descriptors are non-blocking and belong to the handle. With a terminal, that descriptor is
    both the input and the only output.
    """

    terminal: int | None
    input: int | None
    outputs: dict[int, int]  # The descriptors to read, by stream number (1 and 2).
    ended: asyncio.Future[int]  # The wait status.
    missed_bytes: int  # Output that was dropped because the client was slow. Set at the end.

    def signal(self, number: int) -> None:
        """Send a signal to the command's process group."""

    def close_input(self) -> None:
        """Send end of file to the command's input."""

    def close(self) -> None:
        """Close the session. An exec command that is still running is killed."""


class WorkDirectoryInUse(Broken):
    """Another agent is running containers from this work directory."""


class LauncherUnavailable(Unavailable):
    """The launcher could not be started or does not respond."""


class Containerizer(Protocol):
    """Runs containers that outlive the agent. There is one per work directory.

    Call `start` first, then `launch` or `adopt` for each container, and `destroy` after its exit.
    """

    isolation: tuple[str, ...]  # The enforced features, such as "cgroups-v1:cpu,memory,pids".
    reductions: tuple[str, ...]  # One sentence for each missing feature, with the reason.
    on_exit: Callable[[str, Exited], None]  # Set by the owner and called in the event loop.

    async def start(self) -> None:
        """Start the launcher if necessary and connect to it. Idempotent.

        Raises: WorkDirectoryInUse, LauncherUnavailable.
        """

    async def launch(self, spec: ContainerSpec) -> Started | LaunchFailed:
        """Start a container. After `Started`, its exit is reported through `on_exit`.

        Raises: LauncherUnavailable if the outcome is not known yet. Call `adopt` later.
        """

    async def adopt(self, container: str) -> Started | Exited | None:
        """Recover a container that an earlier agent launched, and watch it if it is running.

        Returns: None if the container never started and never will, so it can be launched.
        Raises: LauncherUnavailable if its state is not known yet.
        """

    async def signal(self, container: str, signal: int) -> None:
        """Signal the task's main process. SIGKILL goes to every process of the container."""

    async def kill(self, container: str, grace_s: float, signal: int = 15) -> None:
        """Signal every process of the task, and kill the container after the grace period.

        Returns immediately. `on_exit` reports the command's exit once all processes have ended.
        """

    async def resize(self, container: str, amounts: Amounts) -> str:
        """Change the resources of a running container without restarting it.

        Returns: an empty string on success, also if nothing is limited. Otherwise the reason for
        the failure; the old limits then stay in force.
        """

    def allow_ports(self, container: str, ports: tuple[tuple[int, int], ...]) -> None:
        """Replace the port ranges of a running container that was launched with ports.

        Raises: OSError.
        """

    async def enter(self, container: str, command: ExecRequest) -> ExecHandle | LaunchFailed:
        """Run another command in a container, with the task's namespaces, limits and user.

        Raises: LauncherUnavailable.
        """

    async def attach(self, container: str) -> ExecHandle | LaunchFailed:
        """Attach to the task's terminal or streams. The session ends when the task exits."""

    def usage(self, container: str) -> ContainerUsage | None:
        """Return a container's current usage, or None if it is not running."""

    def memory(self) -> Memory:
        """Return the memory state of the host."""

    async def destroy(self, container: str) -> None:
        """Kill a container if necessary and remove everything but its sandbox. Idempotent.

        Raises: Unavailable or OSError if the caller must retry.
        """

    async def stop(self) -> None:
        """Release all descriptors and locks. The containers and the launcher keep running."""
