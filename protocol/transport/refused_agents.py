"""A server's record of the agents whose secret it has recently refused, for `quorate doctor`."""

from typing import NamedTuple

# The names are not authenticated, so any client can add entries.
AGENTS_MAX = 256
KEPT_S = 60.0  # A refused agent tries again at least every 10 s.


class RefusedAgent(NamedTuple):
    """The name that a refused agent claimed, its address, and the time of its last attempt."""

    name: str
    host: str
    refused_s: float


class RefusedAgents:
    """Keeps the latest `AGENTS_MAX` refused agents until they connect or stop trying."""

    def __init__(self) -> None:
        self._by_name: dict[str, RefusedAgent] = {}  # Oldest first.

    def add(self, name: str, host: str, now_s: float) -> None:
        """Record a refusal."""
        self.discard(name)
        self._by_name[name] = RefusedAgent(name, host, now_s)
        if len(self._by_name) > AGENTS_MAX:
            del self._by_name[next(iter(self._by_name))]

    def discard(self, name: str) -> None:
        """Forget an agent that has authenticated."""
        self._by_name.pop(name, None)

    def recent(self, now_s: float) -> list[RefusedAgent]:
        """Return the agents that were refused within `KEPT_S`, sorted by name."""
        return sorted(each for each in self._by_name.values() if now_s - each.refused_s < KEPT_S)
