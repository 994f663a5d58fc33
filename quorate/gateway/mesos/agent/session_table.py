"""The nested containers of an agent's gateway, by Mesos container id."""

import time

from quorate.gateway.mesos.agent.session import Session
from quorate.gateway.mesos.wire.codec import Message
from schedulers.sdk.http.errors import HttpError

ENDED_MAX = 1024
ENDED_S = 3600.0  # How long the exit status of a nested container can be read.
ID_CHARS_MAX = 255

# The values of a ContainerID. The first is the task's container.
ContainerPath = tuple[str, ...]


def read_path(container_id: Message) -> ContainerPath:
    """Raises: HttpError."""
    value = container_id["value"]
    if not 0 < len(value) <= ID_CHARS_MAX:
        raise HttpError(400, f"a container id must have 1 to {ID_CHARS_MAX} characters")
    return (*(read_path(container_id["parent"]) if "parent" in container_id else ()), value)


def write_path(path: ContainerPath) -> Message:
    return {"value": path[-1], **({"parent": write_path(path[:-1])} if path[1:] else {})}


class SessionTable:
    """A nested container belongs to the principal that launched it, and is unknown to others."""

    def __init__(self) -> None:
        self._sessions: dict[tuple[str, ContainerPath], Session] = {}

    def add(self, path: ContainerPath, session: Session) -> None:
        """Raises: HttpError if the id is in use."""
        if (session.principal, path) in self._sessions:
            raise HttpError(400, f"container {'.'.join(path)} already exists; choose a new id")
        self._sessions[session.principal, path] = session
        self.drop_expired()

    def find(self, principal: str, path: ContainerPath) -> Session:
        """Raises: HttpError."""
        if (session := self._sessions.get((principal, path))) is None:
            raise HttpError(404, f"container {'.'.join(path)} is not known")
        return session

    def remove(self, principal: str, path: ContainerPath) -> None:
        self._sessions.pop((principal, path), None)

    def running_paths(self, principal: str) -> list[ContainerPath]:
        return [
            path
            for (owner, path), session in self._sessions.items()
            if owner == principal and not session.ended.is_set()
        ]

    def drop_expired(self) -> None:
        ended = [key for key, each in self._sessions.items() if each.ended.is_set()]
        ended.sort(key=lambda key: self._sessions[key].ended_s, reverse=True)
        oldest_s = time.monotonic() - ENDED_S
        for rank, key in enumerate(ended):
            if rank >= ENDED_MAX or self._sessions[key].ended_s < oldest_s:
                del self._sessions[key]
