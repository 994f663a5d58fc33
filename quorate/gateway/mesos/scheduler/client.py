"""A subscribed Mesos scheduler: its FrameworkInfo and its stream of events."""

from collections.abc import Callable

from quorate.gateway.mesos.translation.frameworks import read_capabilities, read_roles
from quorate.gateway.mesos.translation.values import Message, read_id


class Client:
    def __init__(self, arguments: Message, send_event: Callable[[Message], None]) -> None:
        """`arguments` are those of the SUBSCRIBE call. Raises: ValueError."""
        self._send_event = send_event
        self.framework_id = read_id(arguments["framework_info"], "id")  # As the client knows it.
        self.update(arguments)

    def update(self, arguments: Message) -> None:
        """Apply the arguments of SUBSCRIBE or UPDATE_FRAMEWORK. Raises: ValueError."""
        self.suppressed = read_suppressed(arguments)
        self.info: Message = arguments["framework_info"]
        self.roles = read_roles(self.info)
        self._capabilities = frozenset(read_capabilities(self.info))

    def has(self, capability: str) -> bool:
        return capability in self._capabilities

    def wants_offers(self, role: str) -> bool:
        return role in self.roles and role not in self.suppressed

    def send(self, event_type: str, body: Message) -> None:
        self._send_event({"type": event_type, event_type.lower(): body})


def read_suppressed(arguments: Message) -> set[str]:
    """Raises: ValueError if a suppressed role is not a role of the framework."""
    suppressed = set(arguments.get("suppressed_roles", ()))
    if foreign := suppressed.difference(read_roles(arguments["framework_info"])):
        raise ValueError(f"the suppressed role {min(foreign)[:140]!r} is not one of its roles")
    return suppressed
