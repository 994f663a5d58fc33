"""Numbers the open connections and binds them to agents and frameworks."""

from collections.abc import Callable
from typing import Generic, Protocol, TypeVar

from protocol.model.ids import AgentId, FrameworkId


class Connection(Protocol):
    """The part of `protocol.transport.connection.Peer` that the RPC layer uses."""

    @property
    def name(self) -> str: ...
    @property
    def principal(self) -> str: ...
    @property
    def address(self) -> str: ...
    @property
    def is_open(self) -> bool: ...
    @property
    def is_writable(self) -> bool: ...
    @property
    def payload_bytes_max(self) -> int: ...
    def send(self, payload: bytes, epoch: int = 0) -> None: ...
    def close(self, reason: str = "") -> None: ...
    def when_writable(self, ready: Callable[[], None]) -> None: ...


Id = TypeVar("Id", bound=str)


class Bindings(Generic[Id]):
    """A one-to-one mapping between ids and connections."""

    def __init__(self) -> None:
        self._connections: dict[Id, Connection] = {}
        self._ids: dict[Connection, Id] = {}

    def bind(self, id_: Id, connection: Connection) -> Connection | None:
        """Bind the connection to `id_`, and return the id's previous connection, if any."""
        self.unbind(connection)
        before = self._connections.get(id_)
        if before is not None:
            del self._ids[before]
        self._connections[id_] = connection
        self._ids[connection] = id_
        return before

    def unbind(self, connection: Connection) -> Id | None:
        """Unbind the connection, and return its id, or None if it was not bound."""
        id_ = self._ids.pop(connection, None)
        if id_ is not None:
            del self._connections[id_]
        return id_

    def id_of(self, connection: Connection) -> Id | None:
        return self._ids.get(connection)

    def connection_of(self, id_: Id) -> Connection | None:
        return self._connections.get(id_)

    def clear(self) -> tuple[Id, ...]:
        """Remove all bindings and return their ids. The connections stay open."""
        ids = tuple(self._connections)
        self._connections.clear()
        self._ids.clear()
        return ids

    def __len__(self) -> int:
        return len(self._connections)


class Sessions:
    """The numbered connections of agents and frameworks, and their bindings under one leader.

    Numbers are never reused, so an effect for one connection cannot reach its successor.
    """

    def __init__(self) -> None:
        self.agents: Bindings[AgentId] = Bindings()
        self.frameworks: Bindings[FrameworkId] = Bindings()
        self._numbers: dict[Connection, int] = {}
        self._connections: dict[int, Connection] = {}
        self._of_agents: set[Connection] = set()
        self._last = 0

    @property
    def counts(self) -> tuple[int, int]:
        """The numbers of bound agents and bound frameworks."""
        return len(self.agents), len(self.frameworks)

    @property
    def unregistered_agents(self) -> int:
        """The number of connected agents that have not registered with this leader."""
        return len(self._of_agents) - len(self.agents)

    def open(self, connection: Connection, *, is_agent: bool = False) -> int:
        """Assign a number to a new connection."""
        if is_agent:
            self._of_agents.add(connection)
        self._last += 1
        self._numbers[connection] = self._last
        self._connections[self._last] = connection
        return self._last

    def close(self, connection: Connection) -> int:
        """Drop a connection and its bindings, and return its number."""
        number = self._numbers.pop(connection)
        del self._connections[number]
        self._of_agents.discard(connection)
        self.agents.unbind(connection)
        self.frameworks.unbind(connection)
        return number

    def number_of(self, connection: Connection) -> int:
        return self._numbers[connection]

    def connection_of(self, number: int) -> Connection | None:
        return self._connections.get(number)
