"""What an agent may ask of whatever runs its containers, and the answers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from agent.containerizer.exec_request import ExecRequest
from agent.usage.pressure import Memory
from protocol.errors import Broken, Unavailable
from protocol.messages.values import CONTAINER_USAGE_UNSET, ContainerUsage, Isolation

DEFAULT_ISOLATION = Isolation()  # all that there is


@dataclass(frozen=True, slots=True)
class MountedVolume:
    """A directory that appears in the sandbox, under this path."""

    directory: str
    path: str
    is_read_only: bool = False


@dataclass(frozen=True, slots=True)
class ContainerSpec:
    """What to run and how to fence it.

    `container` is unique on the agent; `sandbox` exists and becomes the working directory, where
    stdout and stderr are made; `directory` is made here. `user` empty: the agent's own. Amounts
    below what a container can live with are raised to it, 0 `pids_max` sets no limit. Other limits
    let it use more than is set aside; 0: no more. A revocable one has what others leave.
    Of each output the newest `output_bytes_max` stay.

    `network`: a namespace, which the caller keeps open meanwhile; -1: the machine's, of which it
    may listen on `ports` (ranges). `files` of the machine are seen under other paths.

    `huge_bytes`: of memory in huge pages, beside the rest.

    `layers`: directories, the topmost first, that together are its root file system; none: the
    machine's own, of which it changes nothing. `changes`: a directory that takes what it changes of
    the layers; empty: they are read-only. Then `user` is one of that root's, by name or number.
    `working_directory` is one there, made if it is not; empty: the sandbox.

    `hidden`: paths of the machine of which it sees nothing, whoever it is and whatever is shown.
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
    changes: str = ""
    isolation: Isolation = DEFAULT_ISOLATION
    huge_bytes: int = 0
    output_bytes_max: int = 0
    console: str = ""  # "terminal" or "input": what `attach` finds
    working_directory: str = ""
    groups: tuple[int, ...] = ()  # in which the user is too, whoever that is
    hidden: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Amounts:
    """What is set aside for a container, and its limits as in `ContainerSpec`."""

    cpus_milli: int
    memory_bytes: int
    cpus_limit_milli: int = 0
    memory_limit_bytes: int = 0
    is_revocable: bool = False


@dataclass(frozen=True, slots=True)
class Started:
    """The first process of a container; the pid with its start ticks names one process."""

    pid: int
    start_ticks: int


@dataclass(frozen=True, slots=True)
class LaunchFailed:
    """Nothing of the command ran: `step` could not be done, `text` says why."""

    step: str
    text: str


@dataclass(frozen=True, slots=True)
class Exited:
    """How a container ended; `exit_code` counts when `signal` is 0.

    `was_lost`: it ended, but nobody was left to see how.
    """

    exit_code: int
    signal: int
    cpu_ns: int
    memory_peak_bytes: int
    is_out_of_memory: bool
    message: str
    was_lost: bool = False
    usage: ContainerUsage = (
        CONTAINER_USAGE_UNSET  # what it had used when it ended, if that is known
    )


class ExecHandle(Protocol):
    """A command that runs in a container beside its task, until it ends or nobody wants it.

    Descriptors are non-blocking and belong to the visit. With a terminal, it is input and only
    output.
    """

    terminal: int | None
    input: int | None
    outputs: dict[int, int]  # 1, 2 → where it is read
    ended: asyncio.Future[int]  # the wait status
    missed_bytes: int  # of what was written, known at the end

    def signal(self, number: int) -> None:
        """Signal the command's process group."""

    def close_input(self) -> None:
        """Let the command read the end of its input."""

    def close(self) -> None:
        """Let go; the command is ended if it still runs."""


class WorkDirectoryInUse(Broken):
    """Another agent runs its containers from this work directory."""


class LauncherUnavailable(Unavailable):
    """The launcher process could not be started or does not answer."""


class Containerizer(Protocol):
    """Runs containers that outlive the agent; one per work directory."""

    isolation: tuple[str, ...]  # what is enforced, such as "cgroups-v1:cpu,memory,pids"
    reductions: tuple[str, ...]  # sentences: what is not isolated here and why
    on_exit: Callable[[str, Exited], None]  # set by the owner; called in the loop

    async def start(self) -> None:
        """Make the launcher run and be connected; idempotent.

        Raises: WorkDirectoryInUse, LauncherUnavailable.
        """

    async def launch(self, spec: ContainerSpec) -> Started | LaunchFailed:
        """Run the command; the container is watched when this returns Started.

        Raises: LauncherUnavailable in the rare case that it cannot be known yet; `adopt` later.
        """

    async def adopt(self, container: str) -> Started | Exited | None:
        """Find a container of an earlier agent: running and now watched, ended, or never launched.

        None is definite: it does not run and may be launched.
        Raises: LauncherUnavailable when it can be known only later.
        """

    async def signal(self, container: str, signal: int) -> None:
        """Signal the first process; SIGKILL reaches every process of the container."""

    async def kill(self, container: str, grace_s: float, signal: int = 15) -> None:
        """Ask the first process group by a signal to end and kill everything after the grace.

        Returns at once; the end is told by `on_exit`.
        """

    async def resize(self, container: str, amounts: Amounts) -> str:
        """Give a running container other amounts; it goes on undisturbed.

        Returns why it cannot be, and then nothing has changed; empty when it is done, also where
        nothing is limited.
        """

    def allow_ports(self, container: str, ports: tuple[tuple[int, int], ...]) -> None:
        """Let a running container that was launched with ports listen on these instead.

        Raises: OSError.
        """

    async def enter(self, container: str, command: ExecRequest) -> ExecHandle | LaunchFailed:
        """Run another command in a container, with the same namespaces, limits and user.

        Raises: LauncherUnavailable.
        """

    async def attach(self, container: str) -> ExecHandle | LaunchFailed:
        """Join the terminal or the streams of the task itself, if it has such; it may end us."""

    def usage(self, container: str) -> ContainerUsage | None:
        """What a container uses now; None when it is not running here."""

    def memory(self) -> Memory:
        """How the machine stands that all containers share."""

    async def destroy(self, container: str) -> None:
        """Remove what an ended container left outside its sandbox; idempotent.

        Raises: Unavailable, OSError when that takes another try.
        """

    async def stop(self) -> None:
        """Let go of everything; containers and launcher run on."""
