"""Queued work that becomes an instance only when an offer fits it."""

from collections.abc import Callable, Iterable

from protocol.messages.framework import Offer
from protocol.resources import Resources
from schedulers.sdk.placement import Need


class Backlog:
    """The interface of a scheduler's own queue. This base class is an empty queue.

    Declared instances are launched in the order of their declaration. A scheduler with a long
    queue, or with an order of its own, assigns a subclass to `self.backlog` in its constructor.
    Call `on_change` whenever the result of `needs` may have changed.
    """

    def __init__(self) -> None:
        self.on_change: Callable[[], None] = lambda: None

    def needs(self) -> Iterable[tuple[str, Need, int]]:
        """Return the role, the requirements and the count of each kind of waiting work."""
        return ()

    def take(self, offer: Offer, free: Resources) -> str | None:
        """Declare an instance that fits the offer's `free` part, and return its name.

        The SDK launches it and calls again with the rest of the offer, until the result is None.
        Instances that are already declared and waiting get each offer first.
        """
        return None
