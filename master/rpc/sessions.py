"""Numbers the open connections and binds them to agents and frameworks."""

from collections.abc import Callable
from typing import Generic, Protocol, TypeVar

from protocol.model.ids import AgentId, FrameworkId


class Link(Protocol):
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
    def payload_bytes_max(self) -> int: ...
    def send(self, payload: bytes, epoch: int = 0) -> None: ...
    def close(self, reason: str = "") -> None: ...
    def when_writable(self, ready: Callable[[], None]) -> None: ...


Id = TypeVar("Id", bound=str)


class Seats(Generic[Id]):
    """A one-to-one mapping between ids and connections."""

    def __init__(self) -> None:
        self._links: dict[Id, Link] = {}
        self._ids: dict[Link, Id] = {}

    def take(self, id_: Id, link: Link) -> Link | None:
        """Bind the connection to `id_`, and return the id's previous connection, if any."""
        self.leave(link)
        before = self._links.get(id_)
        if before is not None:
            del self._ids[before]
        self._links[id_] = link
        self._ids[link] = id_
        return before

    def leave(self, link: Link) -> Id | None:
        """Unbind the connection, and return its id, or None if it was not bound."""
        id_ = self._ids.pop(link, None)
        if id_ is not None:
            del self._links[id_]
        return id_

    def id_of(self, link: Link) -> Id | None:
        return self._ids.get(link)

    def link_of(self, id_: Id) -> Link | None:
        return self._links.get(id_)

    def clear(self) -> tuple[Id, ...]:
        """Remove all bindings and return their ids. The connections stay open."""
        ids = tuple(self._links)
        self._links.clear()
        self._ids.clear()
        return ids

    def __len__(self) -> int:
        return len(self._links)


class Sessions:
    """The numbered connections of agents and frameworks, and their bindings under one leader.

    Numbers are never reused, so an effect for one connection cannot reach its successor.
    """

    def __init__(self) -> None:
        self.agents: Seats[AgentId] = Seats()
        self.frameworks: Seats[FrameworkId] = Seats()
        self._numbers: dict[Link, int] = {}
        self._links: dict[int, Link] = {}
        self._last = 0

    @property
    def counts(self) -> tuple[int, int]:
        """The numbers of bound agents and bound frameworks."""
        return len(self.agents), len(self.frameworks)

    def open(self, link: Link) -> int:
        """Assign a number to a new connection."""
        self._last += 1
        self._numbers[link] = self._last
        self._links[self._last] = link
        return self._last

    def close(self, link: Link) -> int:
        """Drop a connection and its bindings, and return its number."""
        number = self._numbers.pop(link)
        del self._links[number]
        self.agents.leave(link)
        self.frameworks.leave(link)
        return number

    def number_of(self, link: Link) -> int:
        return self._numbers[link]

    def link_of(self, number: int) -> Link | None:
        return self._links.get(number)
