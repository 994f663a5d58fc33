"""The interface between the control plane and a system that it runs, such as YARN or Dask.

A cluster has an optional head (the ResourceManager, Dask's scheduler), optional auxiliary services
and any number of nodes. Each is a task. The control plane decides how many nodes exist and how
large they are. An adapter says how to start each program and talks to the system's own API.

An adapter keeps no durable state: each leader makes a new one. Any call may be repeated.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar, Generic, TypeVar

import httpx
import msgspec

from schedulers.elastic.sizes import Size


class AdapterError(Exception):
    """The managed system refused a call. The message appears in `quorate elastic status`."""


class Settings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Base class of the `settings` section of a definition. Validate in `__post_init__`."""


@dataclass(frozen=True, slots=True)
class Program:
    """How to start one task. The control plane adds the definition's URIs, image, user and role.

    The task gets `HOST`, and `PORT_<NAME>` for each port. If it fails, the last line of its
    standard error should name the cause, such as a missing installation.
    """

    command: tuple[str, ...]
    size: Size  # The program's own needs. For a node, the control plane adds its capacity.
    environment: Mapping[str, str] = field(default_factory=dict)
    ports: tuple[str, ...] = ()  # Names. A head keeps its numbers only if `fixed_ports` has them.
    fixed_ports: Mapping[str, int] = field(default_factory=dict)
    ready_port: str = ""  # The task is ready once this port answers. Empty: once it runs.
    ready_path: str = ""  # Makes the readiness check an HTTP GET instead of a TCP connection.


@dataclass(frozen=True, slots=True)
class Endpoint:
    """The address and the named ports of a launched task."""

    host: str
    ports: Mapping[str, int]

    def url(self, port: str, scheme: str = "http") -> str:
        """Return the URL of a named port, without a trailing slash."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{scheme}://{host}:{self.ports[port]}"


@dataclass(frozen=True, slots=True)
class Node:
    """One node. It is launched once: a replacement is a new node with a new name."""

    name: str  # Unique among all clusters. It has only letters, digits, `_` and `-`.
    profile: str
    capacity: Size  # The amount that it offers to the system, without the program's own needs.
    max_capacity: Size  # The most that it can be resized to.
    endpoint: Endpoint | None = None  # None until it is launched.
    registration: Mapping[str, str] = field(default_factory=dict)  # The result of `register`.


@dataclass(frozen=True, slots=True)
class NodeReport:
    """The managed system's view of a node that has joined it."""

    capacity: Size | None = None  # If it differs from the node's, `resize` is called again.
    used: Size = field(default_factory=Size)
    containers: int = 0  # The running containers, tasks or builds. 0: the node is idle.
    masters: int = 0  # The ApplicationMasters among them.
    critical: int = 0  # The other containers that are marked critical.
    # The size of the masters and critical containers. The node never shrinks below it.
    protected: Size = field(default_factory=Size)
    holds_data: bool = False  # Running work needs its files or memory, so it stays even if idle.
    is_spent: bool = False  # A single-use node has finished its work.


@dataclass(frozen=True, slots=True)
class Pending:
    """Equal units of work that wait for capacity. Each unit must fit on one node."""

    size: Size  # Ignored for single-use nodes, where each unit needs a node of its own.
    count: int = 1
    profile: str = ""  # For single-use nodes: the profile that can run it. Empty: the default one.


@dataclass(frozen=True, slots=True)
class Observation:
    """The state of the managed system at one time."""

    nodes: Mapping[str, NodeReport] = field(default_factory=dict)  # The joined nodes, by name.
    pending: Sequence[Pending] = ()


S = TypeVar("S", bound=Settings)


class Adapter(ABC, Generic[S]):
    """Runs one cluster of one system.

    The coroutines are called only while the head, if there is one, is ready. They may raise
    `AdapterError`, `httpx.HTTPError` or `msgspec.MsgspecError`, and are then tried again.
    """

    settings_type: ClassVar[type[Any]]  # The subclass of `Settings`.
    can_resize: ClassVar[bool] = False  # Otherwise a node is drained and replaced to resize it.
    is_single_use: ClassVar[bool] = False  # Each node runs one unit of work and is not replaced.
    is_one_per_agent: ClassVar[bool] = False  # The default of the definition's `one_per_agent`.

    def __init__(self, cluster: str, home: str, settings: S, http: httpx.AsyncClient) -> None:
        self.cluster = cluster
        # The installation's directory as tasks see it. A relative one is inside the sandbox, where
        # the definition's URIs are unpacked. Empty: the programs are on the task's PATH.
        self.home = home
        self.settings = settings
        self.http = http  # It has a timeout and ignores proxy variables.
        self.head: Endpoint | None = None  # The control plane sets it before each call.
        self.max_capacity = Size()  # The capacity up to which nodes grow automatically.
        self.default_capacity = Size()  # The default profile. The control plane sets both.

    def head_program(self) -> Program | None:
        """Return the head, or None if the system's server runs elsewhere.

        If the head is relaunched at another address, all nodes and services are replaced.
        """
        return None

    def service_programs(self) -> Mapping[str, Program]:
        """Return the auxiliary services that `flexupservice` can start, such as a history server.

        It is also called while `head` is None, for the names alone.
        """
        return {}

    def addresses(self) -> Mapping[str, str]:
        """Return the addresses that users need, by name. The first is the one for clients.

        Like `client_files`, it is called only while the head, if there is one, is launched.
        """
        return {}

    def profiles_used(self) -> Sequence[str]:
        """Return the profiles that the settings name. The definition must have them."""
        return ()

    def client_files(self) -> Mapping[str, str]:
        """Return the configuration files of clients by name, for `quorate elastic config`."""
        return {}

    @abstractmethod
    def node_overhead(self) -> Size:
        """Return the needs of the node's own program, which is `node_program(...).size`."""

    @abstractmethod
    def node_program(self, node: Node) -> Program:
        """Return the program of a node that starts with `node.capacity`, which can be zero."""

    @abstractmethod
    async def observe(self, nodes: Sequence[Node]) -> Observation:
        """Return the waiting work, and a report for each of these nodes that has joined."""

    async def register(self, node: Node) -> Mapping[str, str]:
        """Announce a node before its launch. The result is stored as `node.registration`."""
        return {}

    async def resize(self, node: Node, capacity: Size, *, is_urgent: bool) -> None:
        """Set the capacity that the managed system may use on a node. It needs `can_resize`.

        The task grows before this call. It shrinks afterwards, once the reported `used` fits. If
        `is_urgent`, the system should end unprotected containers instead of waiting for them.
        """
        raise NotImplementedError

    @abstractmethod
    async def drain(self, node: Node) -> bool:
        """Stop new work on a joined node, and return whether its task can be killed without loss.

        It is called repeatedly until it returns True or the definition's drain timeout passes.
        """

    async def unregister(self, node: Node) -> None:
        """Remove a node from the managed system after its task has ended or was never launched."""
        return
