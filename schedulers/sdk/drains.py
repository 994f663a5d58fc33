"""Track the inverse offers with which the masters ask a framework to leave agents."""

from collections.abc import Callable, Iterable

from protocol.messages.framework import InverseOffer
from schedulers.sdk.instance import Instance


class Drains:
    """The open inverse offers. They last for one subscription, so they are not stored."""

    def __init__(self) -> None:
        self.agents: tuple[str, ...] = ()  # The agents to leave.
        self.on_change: Callable[[Iterable[str]], None] = lambda task_ids: None
        self._offers: dict[str, InverseOffer] = {}
        self._listed: set[str] = set()  # The tasks that conflict with a booking.

    @property
    def is_active(self) -> bool:
        """Whether an inverse offer is open."""
        return bool(self._offers)

    def is_draining(self, instance: Instance) -> bool:
        """Return whether the instance should move. One with volumes cannot."""
        launch = instance.launch
        if not self._offers or launch is None or instance.home is not None:
            return False
        return launch.agent_id in self.agents or not self._listed.isdisjoint(launch.task_ids)

    def add(self, offers: Iterable[InverseOffer]) -> None:
        """Record new or repeated inverse offers."""
        added = {offer.offer_id: offer for offer in offers}
        self._offers |= added
        self._changed(added.values())

    def remove(self, ids: Iterable[str] | None = None) -> None:
        """Forget these inverse offers, or all of them."""
        known = [each for each in (self._offers if ids is None else ids) if each in self._offers]
        self._changed([self._offers.pop(each) for each in known])

    def _changed(self, changed: Iterable[InverseOffer]) -> None:
        offers = self._offers.values()
        self.agents = tuple(sorted({offer.agent_id for offer in offers if not offer.booking}))
        self._listed = {task for offer in offers if offer.booking for task in offer.tasks}
        self.on_change([task for offer in changed for task in offer.tasks])
